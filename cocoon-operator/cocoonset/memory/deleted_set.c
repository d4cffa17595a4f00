#include "cocoonset/memory/deleted_set.h"

#include "base/text.h"
#include "cocoonset/memory/keep.h"
#include "cocoonset/pass/snapshots.h"
#include "meta/keys.h"
#include "meta/pending_save.h"
#include "meta/position.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/kept_tags.h"
#include "oci/reference.h"

/* The set that saved a `:latest`. UNKNOWN is also for a tag that is absent, malformed or without an owner. */
enum saver { SAVER_UNKNOWN, SAVER_THIS_SET, SAVER_EARLIER_SET, SAVER_STRANGER };

struct latest {
    enum saver saver;
    const char *digest, *vm_id;  /* in the pass's arena */
    struct cc_position position; /* empty for a copy, and for the save of an older node */
};

/* A set's token is random, and comes back only with a backup of that set. */
CC_YIELDS static int read_latest(struct op_pass *pass, const char *vm_name, const char *tag, struct latest *ret,
                                 struct cc_err *err) {
    struct op_stored stored cc_cleanup(op_stored_done) = {0};
    struct cc_snapshot_owner user = op_pass_owner(pass);
    int rc = op_stored_read(op_pass_registry(pass), vm_name, tag, &stored, err);

    *ret = (struct latest){SAVER_UNKNOWN, .digest = cc_arena_strdup(&pass->arena, stored.digest)};
    if (rc != 0 || !stored.manifest)
        return cc_snapshot_is_unusable(rc, err) ? 0 : rc;
    const char *token = op_stored_annotation(&stored, CC_ANNOTATION_OWNER_TOKEN);

    ret->vm_id = cc_arena_strdup(&pass->arena, op_stored_annotation(&stored, CC_ANNOTATION_VM_ID));
    ret->position = cc_position_of_manifest(&stored.manifest->annotations);
    if (op_stored_refusal(&stored, &user, &pass->arena))
        ret->saver = SAVER_STRANGER;
    else if (*op_stored_annotation(&stored, CC_ANNOTATION_OWNER_CLUSTER) && !cc_text_is_empty(user.tokens))
        ret->saver = *token && cc_has_item(user.tokens, token) ? SAVER_THIS_SET : SAVER_EARLIER_SET;
    return 0;
}

int op_drop_own_latest(struct op_pass *pass, struct op_collection *of, struct cc_err *err) {
    struct latest latest = {0};
    bool is_present = false;
    int rc = cc_registry_has_tag(of->registry, of->vm_name, CC_TAG_LATEST, &is_present, err);

    if (rc == 0 && is_present)
        rc = read_latest(pass, of->vm_name, CC_TAG_LATEST, &latest, err);
    if (rc == 0 && is_present && latest.saver != SAVER_EARLIER_SET)
        rc = op_collect_own_tag(of, CC_TAG_LATEST, err);
    if (rc != 0)
        cc_log_warn("latest tag not dropped", CC_KV("vm", of->vm_name), CC_KV("error", err->msg));
    return rc == CC_CANCELED ? rc : 0;
}

/* Borrowed from pass->snapshots; NULL if no snapshot was asked to copy that manifest. */
static const struct cc_cocoonsnapshot *find_copy(const struct op_pass *pass, const char *digest) {
    for (size_t i = 0; i < pass->snapshots.count; i++) {
        const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(pass->snapshots.items[i]);

        for (size_t k = 0; op_snapshot_is_kind(snapshot, CC_KIND_DELETED) && k < snapshot->planned_count; k++)
            if (cc_text_equal(snapshot->planned[k].source_digest, digest))
                return snapshot;
    }
    return NULL;
}

/* The `:latest` tags of one saver, among the VMs that the set's policy keeps. */
struct tags {
    struct cc_snapshot_member *members;
    size_t count;
    bool lacks_guest;
};

/* A node also writes `:latest` when a single pod is deleted, so the set's own may be of an earlier guest. */
static bool lacks_guest(const struct op_pass *pass, const char *pod_name, const struct latest *latest) {
    const struct cc_cocoonset_status *status = &pass->set->status;
    const struct op_guests listed = {status->guests, status->guest_count, 0};
    const struct cc_guest_status *guest = op_guests_find(&listed, pod_name);
    const struct cc_loss_status *loss = op_loss_find(status->losses, status->loss_count, pod_name);
    const char *saved = latest->position.pod_uid;

    /* Once its loss is reported, the slot's last guest is no longer listed. */
    if (!guest)
        return loss && !cc_text_equal(loss->vm_id, latest->vm_id);
    return !guest->hibernated && (latest->saver != SAVER_THIS_SET || (*saved && !cc_text_equal(saved, guest->pod_uid)));
}

/* Where a node has put the earlier set's `:latest` that it replaced. */
static const char *tag_of_node(struct op_pass *pass) {
    return cc_earlier_latest_tag(pass->set->base.meta.uid, &pass->arena);
}

/* This set's spec says nothing about the guests of an earlier one. The snapshot reads their image from the manifest. */
CC_YIELDS static int find_tags(struct op_pass *pass, enum saver saver, struct tags *ret, struct cc_err *err) {
    struct cc_strlist slots = {0};
    int rc = 0;

    if (op_memory_is_on(pass) && pass->set->has_spec)
        op_managed_slots(pass->set, &pass->arena, &slots);
    *ret = (struct tags){CC_ARENA_ARRAY(&pass->arena, struct cc_snapshot_member, slots.count + 1), .count = 0};
    for (size_t i = 0; i < slots.count && ret->count < CC_SNAPSHOT_MEMBERS_MAX && rc == 0; i++) {
        const char *vm_name = op_pass_vm_name(pass, slots.items[i]);
        struct latest latest = {0};

        if (!cc_should_keep_latest(pass->set, vm_name) ||
            !op_is_vm_of_set(&pass->fence.tenant, pass->fence.set, vm_name))
            continue;
        rc = read_latest(pass, vm_name, CC_TAG_LATEST, &latest, err);
        if (rc == 0 && saver == SAVER_EARLIER_SET && latest.saver == SAVER_THIS_SET)
            rc = read_latest(pass, vm_name, tag_of_node(pass), &latest, err);
        ret->lacks_guest |= lacks_guest(pass, slots.items[i], &latest);
        if (latest.saver != saver)
            continue;
        struct cc_snapshot_member *member = &ret->members[ret->count++];

        *member = saver == SAVER_THIS_SET ? op_member_of_slot(pass->set, slots.items[i], vm_name)
                                          : cc_snapshot_member_empty();
        member->pod_name = slots.items[i];
        member->vm_name = vm_name;
        member->source_digest = latest.digest;
    }
    if (ret->count > 0)
        op_snapshots_list(pass);
    return rc;
}

static void wait_for_copy(struct op_pass *pass, bool *ret_is_done) {
    *ret_is_done = false;
    op_pass_recheck_after(pass, OP_REQUEUE_WAIT_MS);
}

CC_YIELDS static int copy_earlier(struct op_pass *pass, struct tags tags, bool *ret_is_done, struct cc_err *err) {
    struct cc_wall until = pass->set->base.meta.deletion;
    struct tags uncopied = {CC_ARENA_ARRAY(&pass->arena, struct cc_snapshot_member, tags.count + 1), .count = 0};
    struct op_kept kept = {.state = OP_KEPT};
    int rc = 0;

    until.ns += pass->controller->options.discard_retention_s * CC_NS_PER_S;
    for (size_t i = 0; i < tags.count && rc == 0; i++) {
        const struct cc_cocoonsnapshot *copy = find_copy(pass, tags.members[i].source_digest);

        if (copy && (!cc_cocoonsnapshot_is_finished(copy) || cc_object_is_deleting(&copy->base.meta)))
            wait_for_copy(pass, ret_is_done);
        else if (!copy || !cc_cocoonsnapshot_is_ready(copy))
            uncopied.members[uncopied.count++] = tags.members[i];
        else if ((rc = op_snapshots_keep_until(pass, copy, until, err)) == 0)
            op_snapshots_list(pass); /* the next member may be in the same snapshot */
    }
    if (rc == 0 && uncopied.count > 0)
        rc = op_keep(pass, (struct op_keep){OP_KEEP_EARLIER, uncopied.members, .count = uncopied.count}, &kept, err);
    if (kept.state == OP_KEPT_PENDING)
        wait_for_copy(pass, ret_is_done);
    return rc;
}

/* Once that member has its copy. A tag that the registry refuses to delete costs only storage. */
CC_YIELDS static int drop_tag_of_node(struct op_pass *pass, const struct cc_snapshot_member *member,
                                      struct cc_err *err) {
    struct op_collection of = op_garbage_of(pass, member->vm_name);
    struct latest kept;
    int rc = read_latest(pass, member->vm_name, tag_of_node(pass), &kept, err);

    if (rc == 0 && cc_text_equal(kept.digest, member->source_digest))
        rc = op_collect_own_tag(&of, tag_of_node(pass), err);
    return rc == CC_CANCELED || cc_code_is_transient(rc) ? rc : 0;
}

int op_keep_earlier_latest(struct op_pass *pass, bool *ret_is_done, struct cc_err *err) {
    struct tags tags;
    int rc = find_tags(pass, SAVER_EARLIER_SET, &tags, err);

    *ret_is_done = true;
    if (rc == 0 && pass->controller->options.discard_retention_s > 0)
        rc = copy_earlier(pass, tags, ret_is_done, err);
    for (size_t i = 0; *ret_is_done && i < tags.count && rc == 0; i++)
        rc = drop_tag_of_node(pass, &tags.members[i], err);
    return rc == 0 ? 0
                   : cc_err_wrap(err, "keep the :latest of an earlier set (with spec.snapshotPolicy: never, this set "
                                      "does not replace it)");
}

int op_keep_own_latest(struct op_pass *pass, bool *ret_is_done, struct cc_err *err) {
    struct tags tags = {0};
    struct op_kept kept;
    int rc = pass->controller->options.discard_retention_s > 0 ? find_tags(pass, SAVER_THIS_SET, &tags, err) : 0;

    *ret_is_done = true;
    if (rc != 0 || tags.count == 0)
        return rc;
    rc = op_keep(pass,
                 (struct op_keep){OP_KEEP_DELETED, tags.members, .count = tags.count, .lacks_guest = tags.lacks_guest},
                 &kept, err);
    if (rc != 0)
        return cc_err_wrap(err, "create the CocoonSnapshot of :latest");
    if (kept.state == OP_KEPT_REFUSED)
        op_pass_event(pass, CC_EVENT_NORMAL, OP_EVENT_SNAPSHOT_KEPT,
                      "the guests are kept as :latest, without a CocoonSnapshot: %s", kept.cause);
    else if (!kept.snapshot ||
             (cc_text_is_empty(kept.snapshot->status.phase) && !cc_object_is_deleting(&kept.snapshot->base.meta)))
        wait_for_copy(pass, ret_is_done);
    return 0;
}
