#include "cocoonset/memory/forced_evictions.h"

#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/events.h"
#include "cocoonset/pass/node_state.h"
#include "cocoonset/pass/set_writes.h"
#include "cocoonset/pass/starting_pods.h"
#include "cocoonset/pass/status_writes.h"
#include "meta/saved_pods.h"
#include "meta/vm_spec.h"
#include "plan/decide.h"

/* By the last version of each pod that this process saw go. */
CC_YIELDS static int record_departed(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    int rc = 0;
    for (size_t i = 0; rc == 0; i++) {
        const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
        if (!notes || i >= notes->departed_count)
            break;
        struct op_owned_pod owned = op_classify_one(notes->departed[i].pod);
        struct op_guest evicted = {.pod_name = owned.pod->base.meta.name,
                                   .vm_name = cc_pod_annotation(owned.pod, CC_KEY_VM_NAME),
                                   .owned = &owned};
        struct cc_guest_status *guest = op_guests_find(&pass->guests, evicted.pod_name);
        struct op_view view = op_pass_view(pass);
        if (!guest || !op_guest_is_in(guest, owned.pod) || op_pods_find(&pass->pods, evicted.pod_name) ||
            op_decide_urgent(&view, &evicted).action != OP_DO_ALLOW_EVICTION)
            continue;
        op_pass_retire(pass, cc_object_ref(&owned.pod->base));
        op_guest_mark_saved(guest);
        *ret_store = true;
        rc = op_pass_store_guest(pass, &owned, OP_VM_ON_POD_GONE, err);
    }
    return rc;
}

static bool is_wanted(struct op_pass *pass, const char *pod_name) {
    return op_is_managed_slot(pass->set, pod_name) &&
           op_reclaim_state(&pass->record, op_pass_vm_name(pass, pod_name)) != OP_VM_DISCARD;
}

static int check_node_read(int rc, const char *pod_name, struct cc_err *err) {
    return rc == 0 ? 0 : cc_err_wrap(err, "find out whether the guest of pod %s was saved", pod_name);
}

CC_YIELDS static int read_node(struct op_pass *pass, const char *name, const char *pod_name, struct op_node_state *ret,
                               struct cc_err *err) {
    return check_node_read(op_node_read(pass, name, ret, err), pod_name, err);
}

static void put_running(struct op_pass *pass, const char *pod_name, const char *uid, const char *node_name,
                        const char *vm_id) {
    op_guests_put_hibernated(&pass->guests, pod_name, NULL, &pass->arena);
    struct cc_guest_status *guest = op_guests_find(&pass->guests, pod_name);
    guest->pod_uid = cc_arena_strdup(&pass->arena, uid);
    guest->node_name = cc_arena_strdup(&pass->arena, node_name);
    guest->vm_id = cc_arena_strdup(&pass->arena, vm_id);
    op_guest_mark_running(guest);
}

/* Lists the pod's guest as running if it has a VM or its Node has saved one; record_listed does the rest. */
CC_YIELDS static int list_guest(struct op_pass *pass, const struct cc_pod *pod, bool has_vm, bool *ret_store,
                                struct cc_err *err) {
    const char *name = pod->base.meta.name;
    const struct cc_pod *live = NULL;
    struct op_node_state node;

    if (op_guests_find(&pass->guests, name) || op_pods_find(&pass->pods, name) || cc_text_is_empty(pod->node_name) ||
        !is_wanted(pass, name))
        return 0;
    /* The cache may still show a pod whose loss is reported, and each listing would report it again. */
    int rc = has_vm ? op_pass_find_pod(pass, name, false, &live, err) : 0;
    has_vm = live && cc_text_equal(live->base.meta.uid, pod->base.meta.uid);
    if (rc == 0 && !has_vm)
        rc = read_node(pass, pod->node_name, name, &node, err);
    if (rc != 0 || (!has_vm && !cc_saved_pods_have(node.saved_pods, pod->base.meta.uid)))
        return rc;
    put_running(pass, name, pod->base.meta.uid, pod->node_name, cc_pod_annotation(pod, CC_KEY_VM_ID));
    *ret_store = true;
    return 0;
}

/* A guest may start and be evicted between two reconciles, and a status write lists no terminating pod. */
CC_YIELDS static int list_unseen(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    struct op_pods all cc_cleanup(op_pods_done);
    int rc = 0;

    op_pass_all_pods(pass, &all);
    for (size_t i = 0; i < all.count && rc == 0; i++)
        if (cc_pod_is_hibernated_by_eviction(all.items[i].pod))
            rc = list_guest(pass, all.items[i].pod, op_pod_has_vm(all.items[i].pod), ret_store, err);
    for (size_t i = 0; rc == 0; i++) {
        const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
        if (!notes || i >= notes->departed_count)
            break;
        const struct cc_pod *pod = notes->departed[i].pod;
        op_pass_retire(pass, cc_object_ref(&pod->base));
        if (!op_pods_find(&all, pod->base.meta.name))
            rc = list_guest(pass, pod, false, ret_store, err);
    }
    return rc;
}

/* NULL = this process has not seen the pod go. The pod is borrowed until the next yield. */
static const struct cc_pod *find_departed(struct op_pass *pass, const char *uid) {
    const struct op_set_notes *notes = op_notes_find(&pass->controller->notes, pass->set);
    for (size_t i = 0; notes && i < notes->departed_count; i++)
        if (cc_text_equal(notes->departed[i].pod->base.meta.uid, uid))
            return notes->departed[i].pod;
    return NULL;
}

/* For a starting pod that the cache lacks. *ret_ends: it is gone, and no Node has saved its guest. */
CC_YIELDS static int find_starting(struct op_pass *pass, const char *name, const json_t *starting, bool *ret_ends,
                                   bool *ret_store, struct cc_err *err) {
    const char *uid = cc_json_text(starting, "uid");
    const struct cc_pod *departed = find_departed(pass, uid), *live;
    const char *node_name =
        cc_arena_strdup(&pass->arena, cc_text_or(departed ? departed->node_name : cc_json_text(starting, "node"), ""));
    bool is_unseen = !departed;
    struct op_node_state node;

    int rc = op_pass_find_pod(pass, name, false, &live, err);
    if (rc != 0 || (live && cc_text_equal(live->base.meta.uid, uid)))
        return rc;
    if (!*node_name)
        rc = check_node_read(op_node_find_saved_pod(pass, uid, &node_name, err), name, err);
    if (rc == 0 && *node_name)
        rc = read_node(pass, node_name, name, &node, err);
    if (rc != 0)
        return rc;
    *ret_ends = !*node_name || !cc_saved_pods_have_in(node.saved_pods, uid, op_pass_namespace(pass));
    if (!*ret_ends) {
        put_running(pass, name, uid, node_name, "");
        *ret_store = true;
    } else if (is_unseen) {
        op_pass_event(pass, CC_EVENT_WARNING, OP_EVENT_START_REPEATED,
                      "pod %s is gone, and no Node lists its guest as saved, so the guest starts again. If it ran and "
                      "was evicted, its local snapshot is still on that host",
                      name);
    }
    return 0;
}

static bool is_in_stored_status(struct op_pass *pass, const char *pod_name) {
    const struct cc_cocoonset_status *history = &pass->set->status;
    for (size_t i = 0; i < history->guest_count; i++)
        if (cc_text_equal(history->guests[i].pod_name, pod_name))
            return true;
    return false;
}

CC_YIELDS static int follow_starting(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    json_t *starting cc_cleanup(cc_json_decref_p) = op_starting_pods_load(pass);
    json_t *entry;
    const char *name;
    void *next;

    json_object_foreach_safe (starting, next, name, entry) {
        bool ends = is_in_stored_status(pass, name) || !is_wanted(pass, name);
        if (!ends && !op_guests_find(&pass->guests, name) && !op_pods_find(&pass->pods, name) &&
            !op_pass_is_pod_terminating(pass, name) && find_starting(pass, name, entry, &ends, ret_store, err) != 0)
            return err->code;
        if (ends)
            json_object_del(starting, name);
    }
    /* The reconcile that created such a pod may have ended before it had recorded that. */
    for (size_t i = 0; i < pass->pods.count; i++) {
        const struct cc_pod *pod = pass->pods.items[i].pod;
        if (!op_pod_has_vm(pod) && is_wanted(pass, pod->base.meta.name))
            op_starting_pods_add(pass, starting, pod);
    }
    return op_starting_pods_store(pass, starting, err);
}

static bool may_be_saved(struct op_pass *pass, const struct cc_guest_status *guest) {
    return !guest->hibernated && !cc_text_is_empty(guest->node_name) && !op_pods_find(&pass->pods, guest->pod_name) &&
           is_wanted(pass, guest->pod_name);
}

/* Only the Node that ran a guest is asked about it. */
CC_YIELDS static int record_listed(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    const char *main = cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena), *node_name = "";
    struct op_node_state node = {.saved_pods = ""};
    int rc = 0;

    for (size_t i = 0; i < pass->guests.count && rc == 0; i++) {
        struct cc_guest_status *guest = &pass->guests.items[i];
        if (!may_be_saved(pass, guest))
            continue;
        if (!cc_text_equal(guest->node_name, node_name) &&
            read_node(pass, guest->node_name, guest->pod_name, &node, err) != 0)
            return err->code;
        node_name = guest->node_name;
        if (!cc_saved_pods_have(node.saved_pods, cc_text_or(guest->pod_uid, "")))
            continue;
        op_guest_mark_saved(guest);
        *ret_store = true;
        op_pass_record(pass, op_pass_vm_name(pass, guest->pod_name), OP_VM_ON_POD_GONE);
        rc = op_pass_annotate_set(pass, cc_text_equal(guest->pod_name, main) ? CC_KEY_HIBERNATED_ON_NODE : NULL,
                                  node_name, err);
    }
    return rc;
}

int op_record_forced_evictions(struct op_pass *pass, bool *ret_store, struct cc_err *err) {
    if (op_pass_registry(pass))
        return 0;
    int rc = list_unseen(pass, ret_store, err);
    if (rc == 0)
        rc = follow_starting(pass, ret_store, err);
    if (rc == 0)
        rc = record_departed(pass, ret_store, err);
    return rc != 0 ? rc : record_listed(pass, ret_store, err);
}
