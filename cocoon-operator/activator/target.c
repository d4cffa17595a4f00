#include "activator/target.h"

#include <inttypes.h>
#include <stdio.h>
#include <utlist.h>

#include "activator/sockets.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/keys.h"
#include "obs/log.h"
#include "pods/live.h"
#include "service/route.h"
#include "meta/vm_spec.h"

#define CONNECT_MS 2000
#define RETRY_FIRST_MS 5
#define RETRY_LONGEST_MS 500
#define WAKE_RETRY_MS 1000

struct op_target *op_target_new(const struct op_cluster_view *view) {
    struct op_target *target = CC_NEW(struct op_target);
    target->view = view;
    target->references = 1;
    return target;
}

struct op_target *op_target_ref(struct op_target *target) {
    target->references++;
    return target;
}

void op_target_unref(struct op_target *target) {
    if (--target->references > 0)
        return;
    op_target_update(target, NULL);
    cc_pod_unref(target->live_main);
    free(target);
}

static void notify(struct op_target *target) {
    cc_event_set(&target->changed);
    cc_event_clear(&target->changed);
}

static bool is_same_vm(const struct cc_pod *a, const struct cc_pod *b) {
    return cc_text_equal(a->base.meta.uid, b->base.meta.uid) && cc_text_equal(a->pod_ip, b->pod_ip) &&
           cc_text_equal(cc_pod_annotation(a, CC_KEY_VM_ID), cc_pod_annotation(b, CC_KEY_VM_ID));
}

/* Readiness does not count: a guest that fails its probe, or waits for its hibernate, still serves its connections. */
static void cancel_dead_links(const struct op_target *target) {
    const struct cc_pod *main = target->links && target->set ? op_cached_main(target->view->mains, target->set) : NULL;
    for (const struct op_link *link = target->links; link; link = link->next)
        if (!main || !cc_pod_vm_is_live(main) || !is_same_vm(link->main, main))
            cc_fiber_cancel(link->fiber);
    cc_pod_unref(main);
}

void op_target_unlink(struct op_target *target, struct op_link *link) {
    DL_DELETE(target->links, link);
    cc_pod_unref(cc_take(link->main));
}

void op_target_update(struct op_target *target, const struct cc_cocoonset *set) {
    const struct cc_object *previous = target->set ? &target->set->base : NULL;
    target->set = cc_cocoonset_of(cc_object_ref(set ? &set->base : NULL));
    cc_object_unref(previous);
    cancel_dead_links(target);
    notify(target);
}

/* --- waking ------------------------------------------------------------------------------------------------------- */

/* A request that the operator has not acted on yet will wake the set, whoever made it. */
static bool needs_wake(const struct cc_cocoonset *set) {
    const char *request = cc_strmap_text(&set->base.meta.annotations, CC_KEY_WAKE_REQUEST);
    return cc_cocoonset_is_idle_suspended(set) && (!*request || cc_text_equal(request, set->activity.wake_request));
}

/* The value follows from the last one that the operator acted on, so replicas that ask at once make one request. */
CC_YIELDS static int patch_wake_request(const struct op_cluster_view *view, const struct cc_cocoonset *set,
                                        struct cc_err *err) {
    const struct cc_object_meta *meta = &set->base.meta;
    struct cc_kube_ref ref = {.resource = &cc_cocoonset_resource, .namespace = meta->namespace, .name = meta->name};
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(meta->uid);
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *written = NULL;
    char value[sizeof CC_WAKE_BY_CONNECTION + 16];

    snprintf(value, sizeof value, CC_WAKE_BY_CONNECTION "%016" PRIx64,
             cc_text_hash(cc_text_or(set->activity.wake_request, ""), 0));
    cc_patch_annotation(patch, CC_KEY_WAKE_REQUEST, value);
    int rc = cc_kube_patch(view->kube, &ref, CC_PATCH_MERGE, patch, &answer, err);
    if (rc == 0)
        rc = cc_cocoonset_decode(answer, &written, err);
    if (rc == 0)
        cc_cache_observe(view->sets, written);
    cc_object_unref(written);
    return rc;
}

/* On behalf of all held connections, which wait also for the pause after a failure. */
CC_YIELDS static void request_wake(struct op_target *target, struct cc_err *err) {
    const struct cc_object *set = cc_object_ref(&target->set->base);

    target->is_requesting_wake = true;
    int rc = patch_wake_request(target->view, cc_cocoonset_of(set), err);
    if (rc == 0) {
        cc_log_info("wake requested");
    } else if (rc != CC_CANCELED) {
        cc_log_warn("wake request failed", CC_KV("error", err->msg));
        cc_ignore(cc_sleep_ms(WAKE_RETRY_MS, NULL), "the caller checks its scope next");
    }
    target->is_requesting_wake = false;
    notify(target);
    cc_object_unref(set);
}

/* --- connecting --------------------------------------------------------------------------------------------------- */

/* Any read that begins after this call will do, so the connections that arrive during one read share the next. */
CC_YIELDS static int read_main(struct op_target *target, const struct cc_object_meta *pod, struct cc_err *err) {
    uint64_t too_early = target->reads_begun;
    int rc = cc_mutex_lock(&target->reading, err);
    if (rc != 0)
        return rc;
    if (target->latest_read <= too_early) {
        const struct cc_pod *live = NULL;
        struct cc_err failure = {0};
        uint64_t number = ++target->reads_begun;

        failure.code = op_read_live_pod(target->view->kube, pod->namespace, pod->name, &live, &failure);
        cc_pod_unref(target->live_main);
        target->live_main = live;
        target->read_error = failure;
        target->latest_read = number;
    }
    cc_mutex_unlock(&target->reading);
    if (target->read_error.code != 0)
        *err = target->read_error;
    return target->read_error.code;
}

/* A node takes the VM's id off the pod before it releases the address. So an address that the pod had with the same id
 * before and after the connect was not another guest's in between. */
CC_YIELDS static int confirm(struct op_target *target, const struct cc_pod *main, struct cc_err *err) {
    int rc = read_main(target, &main->base.meta, err);
    if (rc != 0)
        return rc;
    const struct cc_pod *live = target->live_main;
    if (live && target->set && is_same_vm(main, live) &&
        op_route_of(target->set, live, cc_now_wall()) == OP_ROUTE_GUEST)
        return 0;
    return cc_err_set(err, CC_CONFLICT, "pod %s changed during the connect", main->base.meta.name);
}

CC_YIELDS static int dial(const struct op_cluster_view *view, const char *address, int32_t port, int *ret,
                          struct cc_err *err) {
    CC_DEADLINE_MS(CONNECT_MS);
    return view->connect(address, port, ret, err);
}

CC_YIELDS static int connect_confirmed(struct op_target *target, const struct cc_pod *main, int32_t port,
                                       struct op_link *ret, struct cc_err *err) {
    int fd = -1, rc = dial(target->view, main->pod_ip, port, &fd, err);
    if (rc != 0)
        return rc;
    rc = confirm(target, main, err);
    if (rc != 0) {
        op_socket_reset(fd);
        return rc;
    }
    *ret = (struct op_link){.fd = fd, .port = port, .main = cc_pod_ref(main), .fiber = cc_fiber_current()};
    DL_APPEND(target->links, ret);
    cancel_dead_links(target); /* the watch may have overtaken the read */
    return 0;
}

int32_t op_target_port(const struct op_target *target, int32_t port) {
    const struct cc_cocoonset *set = target->set;
    for (size_t i = 0; set && i < set->service.port_count; i++)
        if (set->service.ports[i].port == port)
            return set->service.ports[i].target_port;
    return 0;
}

static void pod_unref_p(const struct cc_pod **pod) {
    cc_pod_unref(*pod);
}

int op_target_connect(struct op_target *target, int32_t port, struct op_link *ret, struct cc_err *err) {
    struct cc_err cause = {.msg = "its main agent is not ready"};
    int64_t pause_ms = RETRY_FIRST_MS;
    int rc = 0;

    while (rc == 0) {
        int32_t target_port = op_target_port(target, port);
        if (target_port == 0)
            return cc_err_set(err, CC_DENIED, "the CocoonSet or its port %d is gone", (int)port);
        const struct cc_pod *main cc_cleanup(pod_unref_p) = op_cached_main(target->view->mains, target->set);
        enum op_route route = op_route_of(target->set, main, cc_now_wall());
        if (route == OP_ROUTE_REFUSE)
            return cc_err_set(err, CC_DENIED, "the CocoonSet is suspended by its user, expired, or being deleted");
        if (route == OP_ROUTE_GUEST) {
            if (connect_confirmed(target, main, target_port, ret, &cause) == 0)
                return 0;
            rc = cc_sleep_ms(pause_ms, NULL);
            pause_ms = pause_ms * 2 < RETRY_LONGEST_MS ? pause_ms * 2 : RETRY_LONGEST_MS;
        } else if (needs_wake(target->set) && !target->is_requesting_wake) {
            request_wake(target, &cause);
            rc = cc_yield(NULL);
        } else {
            rc = cc_event_wait(&target->changed, NULL);
        }
    }
    return cc_err_set(err, rc, "wait for the guest: %s", cause.msg);
}
