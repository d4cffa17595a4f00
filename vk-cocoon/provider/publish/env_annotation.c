#include "provider/publish/env_annotation.h"

#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "provider/publish/patch.h"
#include "provider/publish/status_write.h"
#include "provider/state/program.h"
#include "provider/state/transition.h"

bool vk_env_annotation_set(struct vk_entry *entry, const struct cc_env_report *report) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = report ? cc_env_report_encode(report, &arena) : NULL;

    if (cc_text_equal(vk_entry_annotation(entry, CC_KEY_ENVIRONMENT), cc_text_or(text, "")))
        return false;
    vk_entry_annotate(entry, CC_KEY_ENVIRONMENT, text);
    entry->published.pending_reports |= VK_REPORT_ENVIRONMENT;
    return true;
}

static int write_report(struct vk_entry *entry, const void *unused, struct cc_err *err) {
    (void)unused;
    /* The report of a claim beside the Ready of the warm guest would make the claim Ready before its program. */
    if (entry->state.phase == VK_PHASE_READY && vk_program_judge(entry).blocks_ready &&
        vk_status_write(entry, NULL, err) != 0)
        return err->code;
    if (!(entry->published.pending_reports & VK_REPORT_ENVIRONMENT))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_ENVIRONMENT,
                        cc_strmap_get(&entry->pod->base.meta.annotations, CC_KEY_ENVIRONMENT));
    entry->published.pending_reports &= ~(unsigned)VK_REPORT_ENVIRONMENT;
    int rc = vk_patch_pod(entry, NULL, patch, NULL, err);

    if (rc != 0 && !vk_is_pod_gone(err) && entry->pod)
        entry->published.pending_reports |= VK_REPORT_ENVIRONMENT;
    return rc;
}

void vk_env_annotation_flush(struct vk_entry *entry) {
    if (entry->published.pending_reports & VK_REPORT_ENVIRONMENT)
        cc_ignore(vk_publish(entry, "delivery of the environment", 1, write_report, NULL), "it stays pending");
}
