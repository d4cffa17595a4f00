#include "snapshot/lost_vms.h"

#include <string.h>

#include "api/enums.h"
#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/checkpoint.h"
#include "guest/guests.h"
#include "meta/keys.h"
#include "meta/lost_vms.h"
#include "meta/state_loss.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "store/collect.h"
#include "store/copies.h"
#include "store/namespaces.h"
#include "store/vm_names.h"

/* Event LostVMKept (Normal, CocoonSet): A host has returned, and a CocoonSnapshot has the guest's earlier VM. It is on
 * the virtual Node if the set is gone. */
#define EVENT_LOST_VM_KEPT "LostVMKept"
#define POLL_MS 3000
#define RETRY_MS 60000
#define ATTEMPT_MS 60000
#define HASH_DIGITS 10
#define PARKED (-1) /* returned instead of a delay if the VM's namespace is gone */

struct handover {
    const struct op_snapshot_options *options;
    const struct cc_object *node;
    const char *vm_id, *tag, *name;
    struct cc_lost_vm vm;
    const struct cc_object *set, *snapshot; /* references, or NULL. The set is the VM's own, not another of its name */
    struct op_stored stored;
    struct cc_arena arena;
};

static void handover_done(struct handover *work) {
    cc_object_unref(work->set);
    cc_object_unref(work->snapshot);
    op_stored_done(&work->stored);
    cc_arena_done(&work->arena);
}

/* On the set, or on the Node if the set is gone. */
static void report(const struct handover *work, enum cc_event_type type, const char *reason, const char *message) {
    const struct cc_object_meta *meta = &(work->set ? work->set : work->node)->meta;
    struct cc_event_object object = {work->set ? &cc_cocoonset_resource : &cc_node_resource, meta->namespace,
                                     meta->name, meta->uid, meta->resource_version};

    cc_event_record(work->options->events, &object, type, reason, "the VM that pod %s left on node %s %s", work->vm.pod,
                    work->node->meta.name, message);
}

/* Only a guest that is known to have resumed from a checkpoint of this VM has most of its files. 0 = none. */
static int64_t ttl_s(const struct handover *work) {
    const struct cc_cocoonset_status *status = work->set ? &cc_cocoonset_of(work->set)->status : NULL;
    const struct cc_loss_status *loss = status ? op_loss_find(status->losses, status->loss_count, work->vm.pod) : NULL;

    return loss && cc_text_equal(loss->vm_id, work->vm_id) && cc_text_equal(loss->cause, CC_LOSS_CHECKPOINT)
               ? work->options->discard_retention_s
               : 0;
}

/* Names the set as `spec.source` only if it still exists, because forks take their spec from it. */
CC_YIELDS static int create(struct handover *work, struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_cocoonsnapshot_resource, work->vm.namespace, work->name, NULL};
    struct cc_snapshot_member member = cc_snapshot_member_empty();

    member.pod_name = work->vm.pod;
    member.vm_name = work->vm.vm_name;
    member.source_digest = work->stored.digest;
    member.image = work->vm.image;
    member.os = cc_enum_default(CC_ENUM_OS, work->vm.os);
    member.backend = cc_enum_default(CC_ENUM_BACKEND, work->vm.backend);
    member.snapshot_class = work->vm.snapshot_class;
    const struct op_snapshot_plan plan = {work->name, CC_KIND_LOST, &member, 1, .ttl_s = (int32_t)ttl_s(work)};
    json_t *object cc_cleanup(cc_json_decref_p) = op_snapshot_plan_encode(&plan, work->vm.set, work->set != NULL);
    int rc = cc_kube_create(work->options->kube, &ref, object, NULL, err);

    return rc == CC_EXISTS ? 0 : rc;
}

static void announce(struct handover *work, int64_t ttl_seconds) {
    const char *name = work->name, *namespace = work->vm.namespace;

    report(work, CC_EVENT_NORMAL, EVENT_LOST_VM_KEPT,
           cc_arena_printf(&work->arena,
                           "is kept %s. To get its files, run `kubectl cocoon fork -n %s %s NEW-SET`; to delete them, "
                           "run `kubectl delete cocoonsnapshot -n %s %s`",
                           ttl_seconds < 0 ? "until you delete it"
                                           : cc_arena_printf(&work->arena, "for %lld seconds", (long long)ttl_seconds),
                           namespace, name, namespace, name));
}

/* *ret_is_waiting: for the CocoonSnapshot. */
CC_YIELDS static int keep(struct handover *work, bool *ret_is_waiting, struct cc_err *err) {
    struct op_collection of = {
        .registry = work->options->registry,
        .user = {.cluster = work->vm.cluster, .namespace = work->vm.namespace, .set = work->vm.set},
        .vm_name = work->vm.vm_name};
    int rc = op_stored_read(of.registry, of.vm_name, work->tag, &work->stored, err);

    if (rc != 0 || !work->stored.manifest)
        return rc;
    if (op_stored_refusal(&work->stored, &of.user, &work->arena))
        return cc_err_set(err, CC_DENIED, "the tag has another owner");
    work->name = cc_arena_printf(&work->arena, "%s-" CC_KIND_LOST "-%.*s", work->vm.pod, HASH_DIGITS,
                                 work->stored.digest + strlen("sha256:"));
    work->snapshot = cc_cache_get(work->options->snapshots, work->vm.namespace, work->name);
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(work->snapshot);

    *ret_is_waiting =
        !snapshot || !cc_cocoonsnapshot_is_finished(snapshot) || cc_object_is_deleting(&snapshot->base.meta);
    if (*ret_is_waiting)
        return snapshot ? 0 : create(work, err);
    if (!cc_cocoonsnapshot_is_ready(snapshot) || snapshot->status.member_count != 1 ||
        !cc_text_equal(snapshot->status.members[0].source_digest, work->stored.digest))
        return cc_err_set(err, CC_INVALID, "CocoonSnapshot %s has no copy of it; delete that to try again", work->name);
    announce(work, snapshot->ttl_seconds);
    return op_collect_own_tag(&of, work->tag, err);
}

/* Root on a host can write anything into its Node's annotation. */
static bool is_valid(const struct handover *work) {
    const struct op_tenant tenant = {work->options->sets, work->options->pods, work->vm.namespace};

    return cc_tag_is_valid(work->tag) && cc_repository_is_valid(work->vm.vm_name) &&
           cc_name_is_dns1123_subdomain(work->vm.namespace) && cc_name_is_dns1123_subdomain(work->vm.set) &&
           cc_name_is_dns1123_subdomain(work->vm.pod) && op_is_vm_of_pod(&tenant, work->vm.pod, NULL, work->vm.vm_name);
}

/* An entry from a 0.6.0 node has no namespace UID. It is matched by name, unless its namespace was seen to be gone. */
static bool has_namespace(const struct op_snapshot_options *options, const struct cc_lost_vm *vm, bool is_parked) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *uids = op_namespace_uids(options->namespaces, vm->namespace, &arena);

    return !options->namespaces || (*vm->namespace_uid ? cc_has_item(uids, vm->namespace_uid) : *uids && !is_parked);
}

/* Returns the milliseconds until the next attempt, should the Node still list the VM then, or PARKED. */
CC_YIELDS static int64_t hand_over(const struct op_snapshot_options *options, const struct cc_object *node,
                                   const char *vm_id, const json_t *record) {
    struct handover work cc_cleanup(handover_done) = {options, node, vm_id, .vm = cc_lost_vm_decode(record)};
    struct cc_err err = {0};
    bool is_waiting = false;
    CC_DEADLINE_MS(ATTEMPT_MS);

    work.tag = cc_lost_vm_tag(vm_id, &work.arena);
    if (!is_valid(&work)) {
        cc_log_warn("invalid entry of " CC_KEY_LOST_VMS " ignored", CC_KV("node", node->meta.name));
        return RETRY_MS;
    }
    work.set = cc_cache_get(options->sets, work.vm.namespace, work.vm.set);
    if (work.set && !cc_text_equal(work.set->meta.uid, work.vm.set_uid))
        cc_object_unref(cc_take(work.set));
    int rc = op_namespace_confirm(options->kube, options->namespaces, work.vm.namespace, true, &err);

    if (rc == 0 && !has_namespace(options, &work.vm, false)) {
        report(&work, CC_EVENT_WARNING, "SnapshotNotKept",
               cc_arena_printf(&work.arena,
                               "stays in the registry as %s:%s, because namespace %s was deleted; delete that tag, or "
                               "hand it to a new namespace of that name with " CC_KEY_ADOPT_NAMESPACES,
                               work.vm.vm_name, work.tag, work.vm.namespace));
        return PARKED;
    }
    if (rc == 0 && keep(&work, &is_waiting, &err) == 0)
        return is_waiting ? 0 : RETRY_MS;
    if (err.code != CC_CANCELED)
        report(&work, CC_EVENT_WARNING, "SnapshotNotKept",
               cc_arena_printf(&work.arena, "stays in the registry as %s:%s until a CocoonSnapshot has it: %s",
                               work.vm.vm_name, work.tag, err.msg));
    return RETRY_MS;
}

/* due: monotonic nanoseconds by VM id. Returns the next such object, or NULL. */
CC_YIELDS static json_t *visit(const struct op_snapshot_options *options, const struct cc_object *node,
                               const json_t *due) {
    json_t *vms cc_cleanup(cc_json_decref_p) =
        cc_lost_vms_parse(cc_strmap_get(&node->meta.annotations, CC_KEY_LOST_VMS));
    json_t *next = vms ? json_object() : NULL, *record;
    const char *id;

    json_object_foreach (vms, id, record) {
        struct cc_mono at = {cc_json_int(due, id, 0)};
        struct cc_lost_vm vm = cc_lost_vm_decode(record);

        if (vm.state == CC_LOST_SAVED &&
            (at.ns == PARKED ? has_namespace(options, &vm, true) : !cc_mono_is_before(cc_now_mono(), at))) {
            int64_t delay_ms = hand_over(options, node, id, record);

            at.ns = delay_ms == PARKED ? PARKED : cc_mono_add_ms(cc_now_mono(), delay_ms).ns;
        }
        cc_json_set_int(next, id, at.ns);
    }
    return next;
}

void op_lost_vms_loop(void *argument) {
    const struct op_snapshot_options *options = argument;
    json_t *due cc_cleanup(cc_json_decref_p) = NULL; /* by Node */

    while (cc_sleep_ms(POLL_MS, NULL) == 0) {
        struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0};
        json_t *before cc_cleanup(cc_json_decref_p) = cc_take(due);

        due = json_object();
        cc_cache_list(options->virtual_nodes, &nodes);
        for (size_t i = 0; i < nodes.count; i++) {
            json_t *next = visit(options, nodes.items[i], cc_json_member(before, nodes.items[i]->meta.name));

            if (next)
                cc_json_set_new(due, nodes.items[i]->meta.name, next);
        }
    }
}
