#include "provider/ops/push_base.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/local_capture.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "meta/vm_name_hash.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/host/base_writes.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/push_deferral.h"
#include "provider/ops/push_key.h"
#include "provider/ops/save_time.h"
#include "snapshots/incremental.h"
#include "provider/state/access.h"
#include "provider/host/name_owner.h"

#define DROP_MS 10000 /* a delete does not wait for a registry that is down */

static struct vk_snapshots *snapshots_of(const struct vk_op *op) {
    return op->provider->options.snapshots;
}

/* A base needs an owner, because the operator deletes it with the set. */
bool vk_push_is_incremental(const struct vk_op *op) {
    return vk_registry(op->provider) && !cc_text_is_empty(cc_pod_annotation(op->pod, CC_KEY_CLUSTER)) &&
           !cc_text_is_empty(cc_owner_set(&op->pod->base.meta));
}

static struct cc_snapshot_owner user_of(const struct vk_op *op) {
    struct cc_snapshot_owner user;

    cc_snapshot_owner_of_pod(op->pod, &user);
    return user;
}

/* The pod's set may use and replace it. */
static bool is_own(struct vk_op *op, const struct vk_base *base) {
    struct cc_snapshot_owner user = user_of(op), owner;

    if (base->found.kind != CC_BASE_TAG_BASE)
        return base->is_known && base->found.kind == CC_BASE_TAG_ABSENT;
    cc_snapshot_owner_parse(&base->found.manifest->annotations, &owner);
    return !cc_snapshot_owner_refusal(&owner, &user, &op->arena);
}

static bool is_made_from(const struct vk_base *base, const char *source) {
    return base->found.kind == CC_BASE_TAG_BASE &&
           cc_text_equal(cc_strmap_get(&base->found.manifest->annotations, CC_ANNOTATION_MADE_FROM), source);
}

/* A plain base would keep a guest's pages readable after encryption was turned on. */
static bool has_same_encryption(const struct vk_op *op, const struct vk_base *base) {
    const char *key = vk_base_key(base);

    return vk_push_is_encrypted(op) ? key && cc_snapshot_key_belongs_to(key, op->entry->namespace) : !key;
}

static struct cc_page_table *open_base(struct vk_op *op, const struct vk_base *base, const char *target) {
    if (op->event == VK_ON_COPY || (op->entry->capture.tag && op->entry->capture.line == VK_LINE_CHECKPOINT))
        return vk_base_open_daily(snapshots_of(op), base, target, op->spec.vm_name);
    return vk_base_open(snapshots_of(op), base, target, op->spec.vm_name,
                        vk_push_may_defer(op) ? &op->has_skipped_packs : NULL);
}

static struct cc_page_table *open_for(struct vk_op *op, const struct vk_base *base, const char *target) {
    return has_same_encryption(op, base) ? open_base(op, base, target) : NULL;
}

static struct cc_page_table *open_own(struct vk_op *op, const char *repository, const char *target) {
    struct vk_base base cc_cleanup(vk_base_done);

    vk_base_read(snapshots_of(op), repository, CC_TAG_BASE, &base);
    if (base.found.manifest)
        vk_save_time_note_base(op->entry, &base.found.manifest->annotations);
    return is_own(op, &base) ? open_for(op, &base, target) : NULL;
}

/* --- templates ---------------------------------------------------------------------------------------------------- */

/* A pod's annotations can name any snapshot, so the rule for clones is asked again. A :hibernate tag is a guest, whose
 * memory must not outlive it in a base. */
static bool may_share(struct vk_op *op, const struct vk_base *template) {
    struct cc_snapshot_owner user = user_of(op), owner;

    if (!template->found.manifest || cc_manifest_kind(template->found.manifest) != CC_ARTIFACT_SNAPSHOT)
        return false;
    cc_snapshot_owner_parse(&template->found.manifest->annotations, &owner);
    if (!vk_name_is_of_guest(&op->provider->options.grants, template->repository))
        cc_snapshot_owner_drop_uids(&owner);
    else if (cc_text_is_empty(owner.namespace))
        owner.namespace = cc_text_or(cc_vm_name_namespace(template->repository, &op->arena), "(unknown)");
    return op->provider->options.allows_foreign_clones || !cc_snapshot_clone_refusal(&owner, &user, &op->arena);
}

struct template_tag {
    const struct cc_registry *registry;
    const char *repository, *tag;
};

/* The operator deletes a base together with its template, and misses one that is written afterwards. */
CC_YIELDS static int confirm_template(void *ctx, struct cc_err *err) {
    const struct template_tag *template = ctx;
    bool is_present = false;
    int rc = cc_registry_has_tag(template->registry, template->repository, template->tag, &is_present, err);

    return rc != 0 || is_present
               ? rc
               : cc_err_set(err, CC_UNAVAILABLE, "%s:%s was deleted", template->repository, template->tag);
}

/* The base is made from the registry's template: the host's copy may be older, or a guest's own. */
static struct cc_page_table *open_template(struct vk_op *op, const char *target) {
    struct vk_base template cc_cleanup(vk_base_done) = {0};
    struct vk_base base cc_cleanup(vk_base_done) = {0};
    const char *repository, *tag;

    if (cc_text_equal_fold(op->spec.mode, "run") || !cc_ref_is_relative(op->spec.image))
        return NULL;
    cc_ref_split(op->spec.image, &op->arena, &repository, &tag);
    tag = cc_text_or(tag, CC_TAG_LATEST);
    const char *base_tag = cc_arena_printf(&op->arena, CC_TAG_BASE_OF "%s", tag);

    if (cc_text_equal(tag, CC_TAG_HIBERNATE) || cc_is_pin_tag(tag) || !cc_tag_is_valid(base_tag))
        return NULL;
    vk_base_read(snapshots_of(op), repository, tag, &template);
    if (!may_share(op, &template))
        return NULL;
    /* It consists of packs already, so it is its own base. */
    if (vk_base_key(&template))
        return open_for(op, &template, target);
    if (!vk_base_read_locked(snapshots_of(op), repository, base_tag, &base))
        return NULL;
    if (base.is_known && base.found.kind != CC_BASE_TAG_OTHER && !is_made_from(&base, template.found.digest)) {
        struct cc_strmap annotations = {0};
        struct cc_snapshot_owner owner;
        struct template_tag source = {vk_registry(op->provider), repository, tag};
        const struct cc_push_fence fence = {confirm_template, &source};
        const struct vk_base_content content = {NULL,   template.found.digest, &annotations, op->spec.vm_name,
                                                &fence, .namespace = NULL};

        cc_snapshot_owner_parse(&template.found.manifest->annotations, &owner);
        cc_snapshot_owner_apply(&owner, &annotations, &op->arena);
        cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_MADE_FROM, template.found.digest);
        json_t *record = vk_base_write_begin(op->provider, op->pod, &base);

        /* Not against the older base, whose template may have had another owner. */
        vk_base_replace(snapshots_of(op), &base, &content, NULL);
        vk_base_write_end(op->provider, record, &base, true);
    }
    vk_base_unlock(snapshots_of(op), &base);
    return is_made_from(&base, template.found.digest) && !vk_base_key(&base) ? open_base(op, &base, target) : NULL;
}

/* --- forks -------------------------------------------------------------------------------------------------------- */

/* Once a pod has been deleted by force, its set may be gone too. */
CC_YIELDS static int confirm_pod(void *op, struct cc_err *err) {
    return vk_pod_read(op, NULL, err);
}

static void push_baseline(struct vk_op *op, struct vk_base *base, const struct vk_snapshot_record *baseline) {
    struct cc_snapshot_owner user = user_of(op);
    struct cc_strmap annotations = {0};
    const struct cc_push_fence fence = {confirm_pod, op};
    const struct vk_base_content content = {baseline->name,   NULL,   &annotations,
                                            op->spec.vm_name, &fence, .namespace = op->entry->namespace};
    struct cc_page_table *pages = open_own(op, base->repository, base->repository);

    if (!pages)
        pages = open_for(op, base, base->repository);
    if (!pages)
        pages = open_template(op, base->repository);
    user.role = CC_ROLE_MAIN;
    cc_snapshot_owner_apply(&user, &annotations, &op->arena);
    cc_strmap_set(&annotations, &op->arena, CC_ANNOTATION_MADE_FROM, baseline->id);
    json_t *record = vk_base_write_begin(op->provider, op->pod, base);

    vk_base_replace(snapshots_of(op), base, &content, pages);
    vk_base_write_end(op->provider, record, base, op->entry->has_left);
}

/* A main that has forks starts from their baseline too, so that the set uploads it once. */
static struct cc_page_table *open_baseline(struct vk_op *op) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    bool is_fork = !cc_text_is_empty(op->spec.fork_from);
    const char *main = is_fork ? op->spec.fork_from : op->spec.vm_name;
    struct vk_snapshot_record *baseline cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_base base cc_cleanup(vk_base_done) = {0};

    bool is_own_name = false;

    if (!cc_is_vm_name_of_set(op->entry->namespace, cc_owner_set(&op->pod->base.meta), main) ||
        vk_name_is_own(op->provider, op->pod, main, &is_own_name, NULL) != 0 || !is_own_name)
        return NULL;
    cc_ignore(runtime->ops->snapshot_inspect(runtime->ctx, cc_arena_printf(&op->arena, CC_FORK_PREFIX "%s", main),
                                             &baseline, NULL),
              "without it the registry's base is the best there is");
    if (!baseline && !is_fork)
        return NULL;
    if (!vk_base_read_locked(snapshots_of(op), main, CC_TAG_FORK_BASE, &base))
        return NULL;
    if (is_own(op, &base) && baseline && !(is_made_from(&base, baseline->id) && has_same_encryption(op, &base)))
        push_baseline(op, &base, baseline);
    vk_base_unlock(snapshots_of(op), &base);
    return is_own(op, &base) ? open_for(op, &base, op->spec.vm_name) : NULL;
}

/* A fork of a local capture has no base of its own before its first push. That of its source serves, if the namespace
 * owns it: sharing with another does not extend to a base, and an earlier namespace of this name is another. */
static struct cc_page_table *open_source(struct vk_op *op) {
    const char *source = cc_capture_ref_parse(cc_pod_annotation(op->pod, CC_KEY_FROM_CAPTURE), &op->arena).vm_name;
    struct cc_snapshot_owner user = user_of(op), owner;
    struct vk_base base cc_cleanup(vk_base_done) = {0};
    bool is_own_name = false;

    if (!cc_repository_is_valid(source) || vk_name_is_own(op->provider, op->pod, source, &is_own_name, NULL) != 0 ||
        !is_own_name)
        return NULL;
    vk_base_read(snapshots_of(op), source, CC_TAG_BASE, &base);
    if (base.found.kind != CC_BASE_TAG_BASE)
        return NULL;
    cc_snapshot_owner_parse(&base.found.manifest->annotations, &owner);
    user.set = owner.set;
    return cc_text_equal(owner.namespace, user.namespace) && cc_text_equal(owner.cluster, user.cluster) &&
                   !cc_snapshot_is_of_namesake(&owner, &user)
               ? open_for(op, &base, op->spec.vm_name)
               : NULL;
}

/* --- the whole ---------------------------------------------------------------------------------------------------- */

void vk_push_base_prepare(struct vk_op *op) {
    if (op->has_looked_for_base || !vk_push_is_incremental(op))
        return;
    op->has_looked_for_base = true;
    op->base = open_own(op, op->spec.vm_name, op->spec.vm_name);
    if (!op->base)
        op->base = open_baseline(op);
    if (!op->base)
        op->base = open_source(op);
    if (!op->base)
        op->base = open_template(op, op->spec.vm_name);
}

/* No snapshot depends on a base's tag, since each lists all of its packs. */
static void drop(struct vk_op *op, const char *tag, bool only_plain) {
    struct vk_base base cc_cleanup(vk_base_done) = {0};
    struct cc_err err = {0};
    CC_DEADLINE_MS(DROP_MS);

    vk_base_read(snapshots_of(op), op->spec.vm_name, tag, &base);
    if (base.found.kind == CC_BASE_TAG_BASE && is_own(op, &base) && !(only_plain && vk_base_key(&base)) &&
        cc_registry_delete_tag(vk_registry(op->provider), op->spec.vm_name, tag, &err) != 0)
        cc_log_warn("base not deleted, it stays until its set is deleted", CC_KV("vm", op->spec.vm_name),
                    CC_KV("tag", tag), CC_KV("error", err.msg));
}

static int push(struct vk_op *op, const struct vk_push_target *target, struct cc_err *err) {
    struct vk_base own cc_cleanup(vk_base_done) = {0};

    vk_base_read(snapshots_of(op), op->spec.vm_name, CC_TAG_BASE, &own);
    /* Once the pod is gone, the base may be the only state of its successor. */
    bool writes_base = is_own(op, &own) && !op->entry->has_left;
    json_t *record = writes_base ? vk_base_write_begin(op->provider, op->pod, &own) : NULL;
    int rc = vk_snapshots_push_pages(snapshots_of(op), target, cc_take(op->base), writes_base ? &own : NULL, err);

    if (writes_base)
        vk_base_write_end(op->provider, record, &own, op->entry->has_left);
    /* Only the host that made the forks can replace their base. */
    if (rc == 0 && vk_push_is_encrypted(op) && cc_role_of_pod(op->pod, op->spec.vm_name) == CC_ROLE_IS_MAIN)
        drop(op, CC_TAG_FORK_BASE, true);
    return rc;
}

static void read_all_packs(struct vk_op *op) {
    cc_page_table_free(cc_take(op->base));
    op->has_looked_for_base = op->has_skipped_packs = false;
    op->reads_all_packs = true;
    vk_push_base_prepare(op);
}

int vk_push_incremental(struct vk_op *op, const struct vk_push_target *target, struct cc_err *err) {
    struct vk_deferral deferral = {0};

    vk_push_base_prepare(op);
    if (op->base && op->has_skipped_packs && !vk_push_defer(op, target, &deferral))
        read_all_packs(op);
    int rc = push(op, deferral.check ? &deferral.target : target, err);

    if (deferral.check)
        vk_check_pushed(op->provider, deferral.check, rc != 0);
    else if (rc == 0)
        vk_check_cancel(op->provider, target->snapshot);
    return rc;
}

int vk_push_base_renew(struct vk_op *op, const char *snapshot, const struct cc_strmap *annotations,
                       const struct vk_background *background, struct cc_err *err) {
    const char *vm_name = op->spec.vm_name;
    struct vk_base own cc_cleanup(vk_base_done) = {0};
    const struct cc_push_fence still_there = {confirm_pod, op};
    const struct vk_base_content content = {.snapshot = snapshot,
                                            .annotations = annotations,
                                            .base_image = op->spec.image,
                                            .vm_name = vm_name,
                                            .fence = background ? &background->before_manifest : &still_there,
                                            .pace = background ? &background->pace : NULL,
                                            .namespace = op->entry->namespace};

    vk_base_read(snapshots_of(op), vm_name, CC_TAG_BASE, &own);
    if (!is_own(op, &own))
        return cc_err_set(err, CC_UNAVAILABLE, "%s:" CC_TAG_BASE " is unreadable or has another owner", vm_name);
    json_t *write = vk_base_write_begin(op->provider, op->pod, &own);

    vk_base_replace(snapshots_of(op), &own, &content, cc_take(op->base));
    vk_base_write_end(op->provider, write, &own, op->entry->has_left);
    if (own.failure.code != 0)
        return cc_err_set(err, CC_UNAVAILABLE, "%s", own.failure.msg);
    if (background) {
        drop(op, CC_TAG_RESUMED_BASE, false);
        return 0;
    }
    op->base = own.is_fresh ? open_for(op, &own, vm_name) : NULL;
    return op->base ? 0 : cc_err_set(err, CC_UNAVAILABLE, "%s:" CC_TAG_BASE " was not pushed", vm_name);
}

void vk_push_base_drop(struct vk_op *op) {
    if (!vk_push_is_incremental(op) || op->entry->has_left)
        return;
    drop(op, CC_TAG_BASE, false);
    /* Only a VM that has resumed a snapshot can have that tag. */
    if (*cc_pod_memory(op->pod).digest)
        drop(op, CC_TAG_RESUMED_BASE, false);
}
