#include "provider/provider.h"

#include <sys/stat.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/text.h"
#include "meta/claim.h"
#include "provider/host/address.h"
#include "provider/host/download_guard.h"
#include "provider/host/fork_captures.h"
#include "provider/host/latest_guard.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/pending_checks.h"
#include "provider/host/set_aside.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/space_rule.h"
#include "provider/host/space_pauses.h"
#include "provider/host/space_relief.h"
#include "provider/host/tag_writes.h"
#include "provider/monitor/activity.h"
#include "provider/monitor/guard.h"
#include "provider/monitor/guest_clock.h"
#include "provider/monitor/new_leases.h"
#include "provider/monitor/pauses.h"
#include "provider/monitor/periodic_copies.h"
#include "provider/monitor/push_queue.h"
#include "provider/monitor/vm_events.h"
#include "provider/ops/capture.h"
#include "provider/ops/image_wait.h"
#include "provider/ops/periodic_copy.h"
#include "provider/ops/pre_copy.h"
#include "provider/ops/shutdown.h"
#include "provider/ops/trust.h"
#include "provider/publish/confirmation.h"
#include "provider/publish/refresh.h"
#include "provider/publish/status_write.h"
#include "provider/recovery/cache_expiry.h"
#include "provider/recovery/deferred_check.h"
#include "provider/recovery/draft_review.h"
#include "provider/recovery/fork_capture_review.h"
#include "provider/recovery/image_gc.h"
#include "provider/recovery/lost_removal.h"
#include "provider/recovery/lost_review.h"
#include "provider/recovery/snapshot_gc.h"
#include "provider/recovery/startup.h"
#include "provider/state/binding.h"
#include "provider/state/busy.h"
#include "provider/state/inbox.h"
#include "provider/state/names.h"
#include "provider/state/network_rules.h"
#include "provider/state/pods.h"
#include "provider/state/tasks.h"
#include "provider/worker/worker.h"
#include "provider/host/address_owner.h"
#include "provider/host/name_owner.h"
#include "provider/host/tenants.h"
#include "provider/publish/events.h"
#include "provider/host/base_writes.h"
#include "provider/host/copy_removal.h"
#include "provider/recovery/copy_limit.h"

#define STATUS_RECHECK_PAUSE_MS 5000

struct vk_provider *vk_provider_new(struct cc_loop *loop, const struct vk_provider_options *options) {
    struct vk_provider *provider = CC_NEW(struct vk_provider);
    struct vk_provider_options *own = &provider->options;

    provider->loop = loop;
    provider->run_worker = vk_worker_run;
    *own = *options;
    own->node_name = cc_arena_strdup(&provider->arena, cc_text_or(options->node_name, ""));
    own->node_ip = cc_arena_strdup(&provider->arena, cc_text_or(options->node_ip, ""));
    own->snapshot_cpu_class = cc_arena_strdup(&provider->arena, cc_text_or(options->snapshot_cpu_class, ""));
    own->root_directory = cc_arena_strdup(&provider->arena, cc_text_or(options->root_directory, ""));
    provider->flights = cc_flights_new(loop);
    provider->address_owners = json_object();
    provider->source_owners = json_object();
    provider->memory.evicted = json_object();
    provider->copies = (struct vk_copies){.owners = json_object(), .full = json_object()};
    vk_copy_removal_load(provider);
    vk_base_writes_load(provider);
    vk_tag_writes_load(provider);
    vk_checks_load(provider);
    vk_owners_load(provider);
    vk_fork_captures_load(provider);
    vk_pauses_load(provider);
    if (own->snapshots)
        vk_snapshots_set_keeper(own->snapshots, vk_snapshot_keeper, provider);
    if (own->snapshots && own->disk_space.ops)
        vk_snapshots_set_guard(own->snapshots, vk_download_guard_of(provider));
    cc_semaphore_init(&provider->refreshes, VK_PARALLEL);
    vk_gate_init(&provider->late_launches, VK_LATE_LAUNCHES_AT_ONCE);
    vk_metrics_declare(options->metrics, &provider->metrics);
    return provider;
}

void vk_provider_free(struct vk_provider *provider) {
    if (!provider)
        return;
    if (provider->options.snapshots)
        vk_snapshots_on_transfer(provider->options.snapshots, NULL, NULL);
    vk_trust_unwatch(provider);
    if (provider->options.isolation.ops)
        provider->options.isolation.ops->stop(provider->options.isolation.ctx);
    vk_tasks_stop(provider);
    cc_flights_free(provider->flights);
    if (provider->options.snapshots) {
        vk_snapshots_remove_guard(provider->options.snapshots);
        vk_snapshots_set_keeper(provider->options.snapshots, NULL, NULL);
    }
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        vk_push_slot_release(entry);
    while (provider->space_claims) /* the import of a draft outlives the provider */
        vk_space_release(provider->space_claims);
    vk_entries_free(provider);
    vk_names_free(provider);
    json_decref(provider->address_owners);
    json_decref(provider->source_owners);
    json_decref(provider->base_writes);
    json_decref(provider->tag_writes);
    json_decref(provider->pauses);
    json_decref(provider->memory.evicted);
    vk_checks_free(provider);
    vk_owners_free(provider);
    vk_fork_captures_free(provider);
    vk_cache_free(provider);
    json_decref(provider->copies.owners);
    json_decref(provider->copies.full);
    free(provider->copies.removing);
    vk_untagged_forget(provider, UINT64_MAX);
    cc_arena_done(&provider->arena);
    free(provider);
}

int vk_provider_startup(struct vk_provider *provider, const struct cc_object_list *pods, struct cc_err *err) {
    struct cc_err local = {0};

    /* The startup already resumes guests. */
    if (provider->options.disk_space.ops) {
        vk_task_start(provider, "pauses", vk_pauses_loop, provider, NULL);
        vk_task_start(provider, "space relief", vk_space_relief_loop, provider, NULL);
    }
    if (provider->options.guard.ops)
        vk_task_start(provider, "guard", vk_guard_loop, provider, NULL);
    return vk_startup(provider, pods, err ? err : &local);
}

void vk_provider_start(struct vk_provider *provider) {
    provider->memory.knows_all_guests = true;
    vk_snapshots_on_transfer(provider->options.snapshots, vk_report_transfer, provider);
    vk_trust_watch(provider);
    vk_task_start(provider, "vm events", vk_vm_events_loop, provider, NULL);
    if (provider->options.network.has_leases && provider->options.network.ops->await_leases)
        vk_task_start(provider, "new leases", vk_new_leases_loop, provider, NULL);
    vk_task_start(provider, "lifecycle flush", vk_flush_loop, provider, NULL);
    vk_task_start(provider, "status drift", vk_drift_loop, provider, NULL);
    vk_task_start(provider, "guest clocks", vk_guest_clock_loop, provider, NULL);
    vk_task_start(provider, "push progress", vk_push_progress_loop, provider, NULL);
    vk_task_start(provider, "snapshot gc", vk_snapshot_gc_loop, provider, NULL);
    vk_task_start(provider, "image gc", vk_image_gc_loop, provider, NULL);
    vk_base_writes_start(provider);
    vk_latest_guards_resume(provider);
    if (provider->options.owner_journal.store) {
        vk_task_start(provider, "vm owners", vk_owners_loop, provider, NULL);
        vk_task_start(provider, "lost vm review", vk_lost_review_loop, provider, NULL);
        vk_task_start(provider, "lost vm removal", vk_lost_removal_loop, provider, NULL);
    }
    if (vk_registry(provider) && provider->options.check_journal.store)
        vk_task_start(provider, "deferred checks", vk_deferred_check_loop, provider, NULL);
    if (vk_registry(provider) && provider->options.cached_snapshots_max > 0)
        vk_task_start(provider, "cache expiry", vk_cache_expiry_loop, provider, NULL);
    if (vk_registry(provider))
        vk_task_start(provider, "draft review", vk_draft_review_loop, provider, NULL);
    if (vk_registry(provider) && provider->options.capture_journal.store)
        vk_task_start(provider, "fork captures", vk_fork_capture_review_loop, provider, NULL);
    if (vk_registry(provider) && provider->options.copy_interval_ms > 0)
        vk_task_start(provider, "periodic copies", vk_periodic_copies_loop, provider, NULL);
    if (provider->options.snapshot_directory)
        vk_task_start(provider, "copy limit", vk_copy_limit_loop, provider, NULL);
}

void vk_provider_quiesce(struct vk_provider *provider) {
    provider->is_quiet = true;
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        vk_pre_copy_end_if_unwanted(entry);
        vk_periodic_copy_end_if_unwanted(entry);
    }
}

size_t vk_provider_hibernate_for_shutdown(struct vk_provider *provider) {
    return vk_shutdown_save_all(provider);
}

void vk_provider_on_delete_due(struct vk_provider *provider, CC_NO_YIELD void (*fn)(void *ctx, const char *key),
                               void *ctx) {
    provider->on_delete_due = fn;
    provider->delete_due_ctx = ctx;
}

void vk_provider_on_long_wait(struct vk_provider *provider, CC_NO_YIELD void (*fn)(void *ctx, const char *key),
                              void *ctx) {
    provider->on_long_wait = fn;
    provider->long_wait_ctx = ctx;
}

bool vk_provider_has_only_copy(struct vk_provider *provider) {
    return vk_set_aside_has_only_copy(provider) || vk_fork_captures_have_only_copy(provider);
}

enum cc_uncopied vk_provider_uncopied(const struct vk_provider *provider) {
    return vk_copies_find_uncopied(provider);
}

size_t vk_provider_busy(const struct vk_provider *provider) {
    size_t count = 0;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        count += entry->inbox.requests || vk_worker_is_operating(entry);
    return count;
}

/* --- requests ----------------------------------------------------------------------------------------------------- */

static struct vk_entry *find_entry(const struct vk_provider *provider, const struct cc_pod *pod) {
    return vk_entry_find(provider, pod->base.meta.namespace, pod->base.meta.name);
}

static bool is_resuming(const struct vk_entry *entry) {
    enum vk_action action = entry->inbox.action;

    return vk_inbox_expects(entry, VK_ON_RESTART) || action == VK_ACTION_RESUME_HIBERNATE ||
           action == VK_ACTION_RESUME_SETUP ||
           (entry->state.phase == VK_PHASE_CREATING && cc_mono_is_before(cc_now_mono(), entry->held_until));
}

/* The pod controller knows these messages, and tries again without showing a failure. */
static int check_free(const struct vk_entry *entry, struct cc_err *err) {
    if (entry && vk_inbox_has_delete(entry))
        return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE, "delete operation still in flight for pod %s", entry->key));
    if (entry && is_resuming(entry))
        return vk_busy(err, cc_err_set(err, CC_UNAVAILABLE, "resumed operation still in flight for %s", entry->key));
    return 0;
}

static int check_class(struct vk_provider *provider, const struct cc_pod *pod, const char *op, struct cc_err *err) {
    int rc = vk_cpu_class_check(pod, provider->options.snapshot_cpu_class, provider->options.node_name, err);

    if (rc != 0)
        vk_count_lifecycle(provider, op, "failed", "snapshot_cpu_class_mismatch");
    return rc;
}

static int call(struct vk_provider *provider, enum vk_pod_event event, const struct cc_pod *pod, struct cc_err *err) {
    struct vk_entry *entry = vk_entry_take(provider, pod->base.meta.namespace, pod->base.meta.name);
    int rc = check_free(entry, err);

    cc_patch_order_observe(&entry->published.order, pod->base.meta.resource_version);
    if (rc == 0)
        rc = vk_inbox_call(entry, &(struct vk_request){.event = event, .pod = pod}, err);
    vk_entry_unpin(entry);
    return rc;
}

static int check_static_address(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const char *ip = cc_pod_annotation(pod, CC_KEY_IP);

    if (cc_pod_is_managed(pod) || cc_text_is_empty(ip))
        return 0;
    return vk_address_check(provider, pod->base.meta.namespace, ip, VK_ADDRESS_CONNECT_AGE_MS, err);
}

static int create_pod(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    if (cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_NAME))) {
        vk_count_lifecycle(provider, "create", "skipped", "missing_vmname");
        return cc_err_set(err, CC_INVALID,
                          "node %s runs no containers, only VMs, and this pod has no annotation " CC_KEY_VM_NAME
                          "; change its workload so that it does not tolerate the taint " CC_KEY_PROVIDER_TAINT
                          ", or add a node affinity for " CC_KEY_NODE_ROLE " DoesNotExist",
                          provider->options.node_name);
    }
    int rc = check_class(provider, pod, "create", err);

    return rc != 0 ? rc : call(provider, VK_ON_CREATE, pod, err);
}

static int update_pod(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    struct vk_entry *entry = find_entry(provider, pod);
    int rc = check_class(provider, pod, "update", err);

    if (rc == 0 && (!entry || !entry->pod))
        return cc_err_set(err, CC_NOT_FOUND, "pod %s/%s is not tracked", pod->base.meta.namespace, pod->base.meta.name);
    if (rc == 0)
        rc = check_free(entry, err);
    if (rc != 0)
        return rc;
    /* Such an update is no reason to interrupt the worker, and waiting for it would hold up the caller's other pods. */
    if (entry->inbox.action != VK_ACTION_NONE && !entry->inbox.requests && vk_entry_is(entry, pod->base.meta.uid) &&
        cc_pod_is_hibernating(pod) == vk_entry_wants_hibernate(entry)) {
        vk_inbox_defer_update(entry, pod);
        return 0;
    }
    return call(provider, VK_ON_UPDATE, pod, err);
}

/* A drain must not tie up the callers, or cost requests while its pods wait for a push slot. */
static bool is_eviction_under_way(const struct vk_entry *entry, const struct cc_pod *pod) {
    if (entry->has_left || !vk_pod_is_evicted(vk_entry_newest(entry, pod)))
        return entry->is_evicted && vk_worker_is_operating(entry);
    return vk_worker_is_operating(entry) || vk_push_slot_is_awaited(entry);
}

static int delete_pod(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    struct vk_entry *entry = find_entry(provider, pod);

    if (entry && entry->pod && !vk_entry_is(entry, pod->base.meta.uid))
        return 0; /* a later pod has the name, and nothing of it is touched */
    /* A hibernate that was requested before the delete comes first, as it would if it had not had to wait. */
    if (entry && vk_push_slot_is_awaited(entry) && cc_pod_is_hibernating(pod))
        return vk_busy(err,
                       cc_err_set(err, CC_UNAVAILABLE, "hibernate operation still in flight for pod %s", entry->key));
    if (entry && is_eviction_under_way(entry, pod))
        return vk_busy(err,
                       cc_err_set(err, CC_UNAVAILABLE, "hibernate operation still in flight for pod %s", entry->key));
    return call(provider, VK_ON_DELETE, pod, err);
}

static void unref_p(const struct cc_pod **pod) {
    cc_pod_unref(*pod);
}

int vk_provider_create(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_pod *accepted cc_cleanup(unref_p) = NULL;
    int rc = vk_tenant_accept(provider, pod, &accepted, err);

    if (rc == 0)
        rc = check_static_address(provider, accepted, err);
    if (rc == CC_DENIED)
        vk_count_lifecycle(provider, "create", "failed", "");
    return rc != 0 ? rc : create_pod(provider, accepted, err);
}

/* Refusing the whole update would keep the pod's own guest from being hibernated. */
int vk_provider_update(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_pod *accepted cc_cleanup(unref_p) = NULL;
    int rc = vk_tenant_accept(provider, pod, &accepted, err);

    /* Event AnnotationIgnored (Warning, Pod): A started pod's annotation `name` or `managed` was edited; it keeps its
     * VM. */
    if (rc == 0 && accepted != pod)
        vk_event_warn(provider, pod, "AnnotationIgnored", "%s",
                      "a change of " CC_KEY_VM_NAME " or " CC_KEY_MANAGED
                      " is ignored: a pod keeps its VM, and only the pod's creator sets them");
    return rc != 0 ? rc : update_pod(provider, accepted, err);
}

int vk_provider_delete(struct vk_provider *provider, const struct cc_pod *pod, struct cc_err *err) {
    const struct cc_pod *accepted cc_cleanup(unref_p) = NULL;
    int rc = vk_tenant_accept(provider, pod, &accepted, err);

    if (rc == CC_DENIED)
        return vk_refused_pod_check_delete(provider, pod, err);
    if (rc == 0)
        rc = delete_pod(provider, accepted, err);
    if (rc != 0)
        return rc;
    vk_copy_limit_notice(provider, accepted);
    cc_event_set(&provider->cache.is_due); /* its snapshots may have been deleted with it */
    return 0;
}

/* --- news from the watch ------------------------------------------------------------------------------------------ */

static struct vk_entry *find_tracked(const struct vk_provider *provider, const struct cc_pod *pod) {
    struct vk_entry *entry = find_entry(provider, pod);

    return entry && vk_entry_is(entry, pod->base.meta.uid) ? entry : NULL;
}

/* The pod controller's queue has a rate limit, and its workers may all be busy with the pool's new pods. The same
 * update still arrives from there, which covers each case that is left out here. */
static void expedite_claim(struct vk_entry *entry, const struct cc_pod *pod) {
    if (!*cc_pod_annotation(pod, CC_KEY_CLAIM_RECORD) || *vk_entry_annotation(entry, CC_KEY_CLAIM_RECORD) ||
        entry->state.phase != VK_PHASE_READY || vk_entry_goal(entry) != VK_GOAL_RUN || cc_pod_is_hibernating(pod) ||
        entry->provider->is_quiet || entry->inbox.requests || is_resuming(entry))
        return;
    const struct cc_pod *accepted cc_cleanup(unref_p) = vk_binding_apply(pod, entry->pod);

    vk_inbox_defer_update(entry, accepted);
    vk_inbox_post(entry, VK_ON_ENVIRONMENT);
}

void vk_provider_observe(struct vk_provider *provider, const struct cc_pod *pod) {
    struct vk_entry *entry = find_tracked(provider, pod);

    if (entry) {
        entry->has_left = false; /* the pod exists, even if an earlier list lacked it */
        vk_entry_observe(entry, pod);
        vk_status_note_watched(entry, pod);
        vk_entry_attach_rules(entry);
        if (vk_confirmation_note_watched(entry, pod))
            vk_refresh(entry);
        expedite_claim(entry, pod);
        vk_periodic_copy_end_if_unwanted(entry);
        vk_pre_copy_end_if_unwanted(entry);
    }
    if (entry && vk_entry_is_hibernate_cancelled(entry))
        vk_inbox_interrupt(entry, VK_INTERRUPT_PUSH);
    if (entry && cc_object_is_deleting(&pod->base.meta))
        vk_inbox_interrupt(entry, VK_INTERRUPT_PULL);
    if (entry)
        vk_capture_end_if_unwanted(entry);
}

void vk_provider_observe_gone(struct vk_provider *provider, const struct cc_pod *pod) {
    const struct vk_isolation *isolation = &provider->options.isolation;
    struct vk_entry *entry = find_tracked(provider, pod);

    /* A successor may already run on another host, so this cannot wait for a worker, which may be busy or stopped. */
    if (isolation->ops)
        isolation->ops->disconnect_pod(isolation->ctx, pod->base.meta.uid);
    if (!entry)
        return;
    entry->has_left = true;
    vk_periodic_copy_end_if_unwanted(entry);
    vk_pre_copy_end_if_unwanted(entry);
    vk_capture_end_if_unwanted(entry);
    vk_inbox_interrupt(entry, VK_INTERRUPT_PUSH);
    vk_inbox_interrupt(entry, VK_INTERRUPT_PULL);
}

void vk_provider_recheck_status(struct vk_provider *provider, const struct cc_pod *pod) {
    struct vk_entry *entry = find_tracked(provider, pod);
    struct cc_mono now = cc_loop_now_mono(provider->loop);

    if (!entry)
        return;
    vk_entry_observe_unless_older(entry, pod);
    /* Another writer that never gives way must not turn this into a race; the drift pass comes anyway. */
    if (entry->published.last_recheck.ns != 0 &&
        cc_mono_diff_ms(now, entry->published.last_recheck) < STATUS_RECHECK_PAUSE_MS)
        return;
    entry->published.last_recheck = now;
    vk_repair_drift(entry);
}

/* --- sessions ----------------------------------------------------------------------------------------------------- */

int vk_provider_begin_session(struct vk_provider *provider, const char *namespace, const char *name,
                              struct vk_entry **ret, struct cc_err *err) {
    *ret = vk_entry_take(provider, namespace, name);
    return vk_activity_begin(*ret, err);
}

int vk_provider_address(struct vk_provider *provider, const char *namespace, const char *name, char **ret,
                        struct cc_err *err) {
    struct vk_entry *entry = vk_entry_find(provider, namespace, name);

    if (!entry || !entry->vm)
        return cc_err_set(err, CC_NOT_FOUND, "pod %s/%s has no live VM", namespace, name);
    bool is_managed = cc_pod_is_managed(entry->pod);
    char *ip cc_cleanup(cc_free_p) = cc_xstrdup(is_managed ? vk_address_of(entry) : entry->vm->ip);
    int rc = is_managed ? 0 : vk_address_check(provider, namespace, ip, VK_ADDRESS_CONNECT_AGE_MS, err);

    if (rc == 0)
        *ret = cc_take(ip);
    return rc;
}

enum vk_guest_state vk_provider_guest_state(const struct vk_provider *provider, const char *namespace,
                                            const char *name) {
    const struct vk_entry *entry = vk_entry_find(provider, namespace, name);

    if (!entry || !entry->pod)
        return VK_GUEST_DELETED;
    if (entry->state.vm == VK_VM_UP && entry->state.deletion == VK_DELETION_NONE && entry->space.stop != VK_STOP_NONE)
        return entry->space.stop == VK_STOP_DISK_FULL ? VK_GUEST_LACKS_SPACE : VK_GUEST_HELD;
    if (entry->state.vm == VK_VM_UP && entry->state.deletion == VK_DELETION_NONE)
        return entry->state.phase == VK_PHASE_CREATING && entry->state.step != VK_STEP_PROBE ? VK_GUEST_STARTING
                                                                                             : VK_GUEST_RUNS;
    if (entry->is_evicted)
        return VK_GUEST_EVICTED;
    if (entry->state.deletion != VK_DELETION_NONE || entry->inbox.action == VK_ACTION_DELETE)
        return VK_GUEST_DELETED;
    return entry->vm || vk_entry_wants_hibernate(entry) ? VK_GUEST_HIBERNATED : VK_GUEST_DOWN;
}

void vk_provider_end_session(struct vk_entry *session) {
    if (!session)
        return;
    vk_activity_end(session);
    vk_entry_unpin(session);
}

/* --- reading ------------------------------------------------------------------------------------------------------ */

/* A lease can move without the worker, so the address is added here. */
static const struct cc_pod *current_pod(const struct vk_entry *entry) {
    const char *ip = vk_address_known(entry);

    if (!entry->vm || !vk_pod_has_id(entry->pod) || cc_text_equal(vk_entry_annotation(entry, CC_KEY_IP), ip))
        return cc_pod_ref(entry->pod);
    struct cc_pod *copy = cc_pod_clone(entry->pod);

    cc_strmap_set(&copy->base.meta.annotations, &copy->base.arena, CC_KEY_IP, ip);
    return copy;
}

const struct cc_pod *vk_provider_get(const struct vk_provider *provider, const char *namespace, const char *name) {
    struct vk_entry *entry = vk_entry_find(provider, namespace, name);

    return entry && entry->pod ? current_pod(entry) : NULL;
}

const struct vk_vm *vk_provider_vm(const struct vk_provider *provider, const char *namespace, const char *name) {
    struct vk_entry *entry = vk_entry_find(provider, namespace, name);
    struct vk_vm *copy = entry && entry->vm ? vk_vm_clone(entry->vm) : NULL;

    if (copy)
        copy->ip = cc_arena_strdup(&copy->arena, vk_address_known(entry));
    return copy;
}

void vk_provider_list(const struct vk_provider *provider, struct cc_object_list *ret) {
    ret->items = cc_xcalloc(HASH_COUNT(provider->entries) + 1, sizeof(struct cc_object *));
    ret->count = 0;
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->pod)
            ret->items[ret->count++] = &current_pod(entry)->base;
    }
}

struct disks {
    const char *root;
    struct cc_strlist vm_ids, paths; /* the latter of macOS guests */
    int64_t bytes;
};

static int sum_blocks(void *argument, struct cc_err *err) {
    struct disks *disks = argument;

    cc_ignore(err, "a disk that is not there holds nothing");
    for (size_t i = 0; i < disks->vm_ids.count; i++)
        disks->bytes += vk_vm_disk_bytes(disks->root, disks->vm_ids.items[i]);
    for (size_t i = 0; i < disks->paths.count; i++) {
        struct stat file;

        /* Allocated blocks, not the apparent size. */
        if (stat(disks->paths.items[i], &file) == 0)
            disks->bytes += (int64_t)file.st_blocks * 512;
    }
    return 0;
}

int64_t vk_provider_disk_bytes(struct vk_provider *provider) {
    struct cc_arena arena = {0};
    struct disks disks = {.root = provider->options.root_directory};
    struct vk_entry *entry, *next;

    HASH_ITER (hh, provider->entries, entry, next) {
        if (!entry->vm || !cc_pod_is_managed(entry->pod))
            continue;
        if (vk_vm_is_macos(entry->vm))
            cc_strlist_add(&disks.paths, &arena, entry->vm->disk);
        else
            cc_strlist_add(&disks.vm_ids, &arena, entry->vm->id);
    }
    cc_ignore(cc_work(sum_blocks, &disks, NULL), "sum_blocks cannot fail");
    cc_arena_done(&arena);
    return disks.bytes;
}
