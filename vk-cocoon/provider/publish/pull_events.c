#include "provider/publish/pull_events.h"

#include "provider/publish/events.h"

static void report_pulling(struct cc_timer *timer) {
    struct vk_pull *pull = cc_container_of(timer, struct vk_pull, timer);

    pull->is_reported = true;
    /* Event Pulling (Normal, Pod): The pull of a pod's image, of its snapshot in mode `clone`, or of a snapshot's base
     * image has lasted 2 s. */
    vk_event_normal(pull->provider, pull->pod, "Pulling", "Pulling image \"%s\"", pull->image);
}

void vk_pull_begin(struct vk_pull *pull, struct vk_provider *provider, const struct cc_pod *pod, const char *image) {
    *pull = (struct vk_pull){
        .timer.fire = report_pulling, .provider = provider, .pod = pod, .image = image, .began = cc_now_mono()};
    cc_timer_start(cc_loop_current(), &pull->timer, cc_mono_add_ms(pull->began, VK_PULL_REPORT_MS));
}

int vk_pull_end(struct vk_pull *pull, int rc) {
    cc_timer_stop(cc_loop_current(), &pull->timer);
    /* Event Pulled (Normal, Pod): A pull that caused `Pulling` has succeeded. */
    if (rc == 0 && pull->is_reported)
        vk_event_normal(pull->provider, pull->pod, "Pulled", "Successfully pulled image \"%s\" in %.3fs", pull->image,
                        (double)cc_mono_diff_ms(cc_now_mono(), pull->began) / 1000);
    return rc;
}
