#include "provider/ops/clone_source.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name_hash.h"
#include "oci/image_reads.h"
#include "oci/reference.h"
#include "provider/host/name_owner.h"
#include "provider/host/tenants.h"
#include "provider/host/vms.h"
#include "provider/ops/push_key.h"
#include "provider/state/access.h"
#include "provider/publish/pull_events.h"
#include "runtime/resources.h"
#include "snapshots/loaded.h"

#define REMEMBERED_OWNERS_MAX 1024

struct source {
    const char *repository, *reference, *local;
    bool is_found; /* the registry has the reference */
    struct cc_snapshot_owner owner;
    char digest[CC_DIGEST_BYTES];
};

/* --- owners ------------------------------------------------------------------------------------------------------- */

/* The same for what is absent and for what is not shared, so that it tells nothing about another namespace. */
static int refuse(const struct vk_op *op, struct cc_err *err) {
    if (vk_push_is_encrypted(op))
        return cc_err_set(err, CC_DENIED,
                          "image %.160s: no snapshot of that name belongs to namespace %s or is shared with it; "
                          "encrypted snapshots cannot be shared with another namespace",
                          op->spec.image, op->entry->namespace);
    return cc_err_set(err, CC_DENIED,
                      "image %.160s: no snapshot of that name belongs to namespace %s or is shared with it; an owner "
                      "shares later snapshots by annotating its CocoonSet with " CC_KEY_SHARE_SNAPSHOTS "=%s",
                      op->spec.image, op->entry->namespace, op->entry->namespace);
}

/* is_open: the pod may clone it if no owner is recorded. */
static int judge(struct vk_op *op, const struct cc_snapshot_owner *owner, bool is_open, struct cc_err *err) {
    struct cc_snapshot_owner user;

    if (op->provider->options.allows_foreign_clones)
        return 0;
    if (vk_tenant_of_pod(op->provider, op->pod, owner, &op->arena, &user, err) != 0)
        return err->code;
    const char *refusal = cc_snapshot_clone_refusal(owner, &user, &op->arena);

    if (!refusal && (is_open || !cc_text_is_empty(owner->namespace)))
        return 0;
    if (refusal && cc_text_equal(owner->namespace, user.namespace))
        return cc_err_set(err, CC_DENIED, "snapshot %s %s", op->spec.image, refusal);
    return refuse(op, err);
}

/* One request gives the owner and the digest. has_copy: this host has a snapshot of that name, so a missing repository
 * must read as absent. Any other name is only what a user has written. */
static int read_manifest(struct vk_op *op, struct source *source, bool has_copy, struct cc_err *err) {
    const struct cc_registry *own = vk_registry(op->provider);
    const struct cc_registry registry = has_copy ? *own : cc_registry_for_images(own);
    struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_strmap annotations = {0};
    int rc = registry.ops->get_manifest(registry.ctx, source->repository, source->reference, &bytes, err);

    if (rc == 0)
        rc = cc_manifest_parse(bytes.body.data, bytes.body.len, &manifest, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : cc_err_wrap(err, "read snapshot %s:%s", source->repository, source->reference);
    /* A tombstone, for example. The pull says what is wrong with it. */
    if (cc_manifest_kind(manifest) != CC_ARTIFACT_SNAPSHOT && cc_manifest_kind(manifest) != CC_ARTIFACT_IMAGE_INDEX)
        return 0;
    source->is_found = true;
    cc_digest_of(bytes.body.data, bytes.body.len, source->digest);
    cc_strmap_copy(&annotations, &op->arena, &manifest->annotations);
    cc_snapshot_owner_parse(&annotations, &source->owner);
    vk_snapshots_note_loaded(op->provider->options.snapshots, op->entry->namespace, &annotations);
    if (!vk_name_is_of_guest(&op->provider->options.grants, source->repository) &&
        !vk_name_holder(op->provider, source->repository))
        cc_snapshot_owner_drop_uids(&source->owner);
    /* The host may have a decrypted copy, for which no key is needed. */
    if (cc_manifest_key(manifest)) {
        source->owner.namespace = cc_snapshot_key_namespace(cc_manifest_key(manifest), &op->arena);
        source->owner.shared_with = "";
    }
    return 0;
}

static void remember_owner(struct vk_op *op, const char *key, const struct cc_snapshot_owner *owner) {
    json_t *owners = op->provider->source_owners;

    json_object_del(owners, key);
    if (json_object_size(owners) >= REMEMBERED_OWNERS_MAX)
        json_object_del(owners, json_object_iter_key(json_object_iter(owners)));
    cc_json_set_new(owners, key,
                    json_pack("[sssssss]", owner->cluster, owner->namespace, owner->set, owner->shared_with,
                              owner->namespace_uids, owner->tokens, owner->shared_uids));
}

/* For a local copy whose name does not tell its owner. Without the tag, what this process last read of it counts. */
static int check_by_tag(struct vk_op *op, struct source tag, const struct vk_snapshot_record *copy,
                        struct cc_err *err) {
    /* Another tag of the same snapshot may be shared with other namespaces. */
    const char *key = cc_arena_printf(&op->arena, "%s %s", copy->id, copy->name);
    struct cc_snapshot_owner *owner = &tag.owner;
    int rc = vk_registry(op->provider) ? read_manifest(op, &tag, true, err) : 0;

    if (rc == CC_CANCELED)
        return rc;
    json_t *remembered cc_cleanup(cc_json_decref_p) = json_incref(json_object_get(op->provider->source_owners, key));

    if (tag.is_found)
        remember_owner(op, key, owner);
    else if (json_unpack(remembered, "[sssssss]", &owner->cluster, &owner->namespace, &owner->set, &owner->shared_with,
                         &owner->namespace_uids, &owner->tokens, &owner->shared_uids) != 0)
        return rc == 0 ? refuse(op, err) : cc_err_set(err, CC_UNAVAILABLE, "%s", cc_arena_strdup(&op->arena, err->msg));
    return judge(op, owner, true, err);
}

static bool is_of_guest(struct vk_op *op, const char *snapshot) {
    const char *vm_name = vk_name_of_snapshot(snapshot, &op->arena);

    return vk_name_is_of_guest(&op->provider->options.grants, vm_name) || vk_name_holder(op->provider, vm_name);
}

/* A VM name without a hash may itself end like the name of a capture, so both readings have to be the pod's own. */
static int has_own_name(struct vk_op *op, const char *snapshot, bool *ret, struct cc_err *err) {
    const char *vm_name = vk_name_of_snapshot(snapshot, &op->arena);

    *ret = op->provider->options.allows_foreign_clones;
    if (*ret)
        return 0;
    int rc = vk_tenant_has_source(op->provider, op->pod, vm_name, ret, err);

    if (rc == 0 && *ret && !vk_name_is_hashed(vm_name) && cc_text_ends_with(snapshot, CC_CAPTURE_SUFFIX))
        rc = vk_tenant_has_source(op->provider, op->pod, snapshot, ret, err);
    return rc;
}

static bool is_contested(const struct vk_op *op, const char *vm_name) {
    const struct vk_provider_options *options = &op->provider->options;

    return !options->allows_foreign_clones && !vk_access_grants_name(&options->grants, op->entry->namespace, vm_name) &&
           cc_vm_name_fits_other_namespace(vm_name, op->entry->namespace);
}

/* The host's snapshot of a VM's name need not be what `:latest` names: it may be that guest's last hibernate. So its
 * pod or its :hibernate tag has to agree, also for a name of this namespace: short hashes can collide. */
static int check_local_guest(struct vk_op *op, const struct vk_snapshot_record *copy, struct cc_err *err) {
    const char *snapshot = copy->name;
    struct source tag = {.repository = vk_name_of_snapshot(snapshot, &op->arena), .reference = CC_TAG_HIBERNATE};
    bool is_own = false;

    if (has_own_name(op, snapshot, &is_own, err) != 0)
        return err->code;
    const struct vk_entry *holder = vk_name_holder(op->provider, tag.repository);

    if (is_own && !holder && is_contested(op, tag.repository)) {
        tag.reference = strchr(snapshot, ':') ? strchr(snapshot, ':') + 1 : tag.reference;
        return check_by_tag(op, tag, copy, err);
    }
    if (strchr(snapshot, ':') || (holder && cc_text_equal(holder->namespace, op->entry->namespace)))
        return is_own ? 0 : refuse(op, err);
    const struct cc_pod *held = holder ? cc_pod_ref(vk_entry_newest(holder, holder->pod)) : NULL;

    if (held)
        cc_snapshot_owner_of_pod(held, &tag.owner);
    else if (vk_registry(op->provider) && read_manifest(op, &tag, true, err) == CC_CANCELED)
        return CC_CANCELED;
    if (vk_push_is_encrypted(op))
        tag.owner.shared_with = "";
    int rc = judge(op, &tag.owner, is_own, err);

    cc_pod_unref(held);
    return rc;
}

/* A template that was copied from a guest keeps its owner. */
static bool may_have_owner(const struct vk_op *op, const struct vk_snapshot_record *record) {
    return vk_registry(op->provider) && !op->provider->options.allows_foreign_clones &&
           cc_text_starts_with(record->description, "vk-cocoon ");
}

static int pull(struct vk_op *op, const struct source *source, struct vk_snapshot_record **ret, struct cc_err *err) {
    struct vk_provider *provider = op->provider;
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct cc_mono start = cc_now_mono();
    int rc = vk_snapshots_pull(provider->options.snapshots, op->entry->namespace, source->repository, source->reference,
                               source->local, true, err);

    if (rc != 0)
        return rc;
    vk_observe_since(provider->metrics.pull_seconds, start, NULL);
    rc = runtime->ops->snapshot_inspect(runtime->ctx, source->local, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "inspect imported snapshot %s", source->local);
}

/* Only a save writes the local snapshot of a VM's name: a resume could take anything else there for the guest. And the
 * usual name of a template may be in use by a clone. */
static int pull_by_digest(struct vk_op *op, struct source *source, struct vk_snapshot_record **record,
                          struct cc_err *err) {
    vk_snapshot_record_free(cc_take(*record));
    source->reference = source->digest;
    source->local =
        cc_arena_printf(&op->arena, VK_PULLED_PREFIX "%.*s", VK_PULLED_DIGITS, strchr(source->digest, ':') + 1);
    vk_text_replace(&op->entry->pulled_source, source->local);
    return pull(op, source, record, err);
}

/* The guest may have run and been saved elsewhere since this host made its copy. Frees *record unless the tag names it.
 */
static int drop_unless_tagged(struct vk_op *op, const struct source *source, struct vk_snapshot_record **record,
                              struct cc_err *err) {
    struct cc_snapshot_identity identity = {0};

    if (source->is_found && cc_snapshot_identify(vk_registry(op->provider), source->repository, source->digest,
                                                 &op->arena, &identity, err) == CC_CANCELED)
        return CC_CANCELED;
    if (!cc_text_equal(identity.snapshot_id, (*record)->id))
        vk_snapshot_record_free(cc_take(*record));
    return 0;
}

/* *record: the host's snapshot if the pod may use it, else NULL. */
static int fetch(struct vk_op *op, struct source *source, struct vk_snapshot_record **record, struct cc_err *err) {
    /* The CLI must not get a name that it could resolve to a snapshot that was not checked. */
    bool is_template = !is_of_guest(op, source->repository) && !vk_name_may_be_id(source->local);
    bool is_open = !is_of_guest(op, source->repository);
    bool is_valid_name = !strpbrk(source->local, ":/") ||
                         vk_runtime_require(&op->provider->options.runtime, VK_FEATURE_TAGGED_NAMES, NULL) == 0;
    bool reads_tag =
        vk_registry(op->provider) && (op->spec.force_pull || !is_open || (!*record && !(is_template && is_valid_name)));

    if (reads_tag && cc_repository_is_valid(source->repository) && read_manifest(op, source, *record != NULL, err) != 0)
        return err->code;
    if (*record && reads_tag && !is_open && drop_unless_tagged(op, source, record, err) != 0)
        return err->code;
    /* A local copy's name includes the name of its namespace but not the UID, so a recorded UID is checked too. */
    if (*record && (!source->is_found || !op->spec.force_pull))
        return cc_text_is_empty(source->owner.namespace_uids) ? 0 : judge(op, &source->owner, is_open, err);
    if (!is_open && cc_text_is_empty(source->owner.namespace) &&
        has_own_name(op, source->repository, &is_open, err) != 0)
        return err->code;
    if (source->is_found)
        return judge(op, &source->owner, is_open, err) != 0 ? err->code : pull_by_digest(op, source, record, err);
    if (!is_template)
        return refuse(op, err);
    if (!vk_registry(op->provider))
        return 0;
    int rc = pull(op, source, record, err);

    return rc != 0 || !may_have_owner(op, *record) ? rc : check_by_tag(op, *source, *record, err);
}

/* A guest's snapshot that the pod may not use counts as absent. The CLI also finds one by its id, so the record's name
 * decides. */
static int find_local(struct vk_op *op, struct source source, struct vk_snapshot_record **ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    int rc = runtime->ops->snapshot_inspect(runtime->ctx, source.local, ret, err);

    if (rc != 0)
        return rc == CC_CANCELED ? rc : 0;
    if (!is_of_guest(op, (*ret)->name)) {
        if (!may_have_owner(op, *ret))
            return 0;
        /* Only the whole reference leads to the manifest that names the owner. */
        if (vk_name_is_abbreviated((*ret)->name) &&
            (vk_name_may_be_id(source.local) || cc_text_starts_with(op->spec.image, (*ret)->name)))
            return refuse(op, err);
        if (vk_name_may_be_id(source.local))
            cc_ref_split((*ret)->name, &op->arena, &source.repository, &source.reference);
        return check_by_tag(op, source, *ret, err);
    }
    rc = check_local_guest(op, *ret, err);
    if (rc == CC_DENIED)
        vk_snapshot_record_free(cc_take(*ret));
    return rc == CC_DENIED ? 0 : rc;
}

int vk_clone_source_suggest_run(struct cc_err *err) {
    return cc_err_wrap(err, "mode clone needs a VM snapshot; for a container image, set `mode: run`");
}

int vk_clone_source_ensure(struct vk_op *op, const char **ret_name, struct vk_snapshot_record **ret_record,
                           struct cc_err *err) {
    struct source source = {0};

    cc_ref_split(op->spec.image, &op->arena, &source.repository, &source.reference);
    source.local = cc_local_snapshot_name(source.repository, source.reference, &op->arena);
    source.reference = cc_text_or(source.reference, CC_TAG_LATEST);
    int rc = find_local(op, source, ret_record, err);

    if (rc != 0)
        return rc;
    struct vk_pull report;

    vk_pull_begin(&report, op->provider, op->pod, op->spec.image);
    rc = vk_pull_end(&report, fetch(op, &source, ret_record, err));
    vk_count1(op->provider->metrics.snapshot_pull, rc == 0 ? "ok" : "failed");
    /* Registries report an unknown repository in all three ways. */
    if (rc == CC_NOT_FOUND || rc == CC_INVALID || (rc == CC_DENIED && err->status != 0))
        return vk_clone_source_suggest_run(err);
    /* The beginning of an id may stand for another snapshot by the time of the clone. */
    *ret_name =
        *ret_record && vk_name_may_be_id(source.local) ? cc_arena_strdup(&op->arena, (*ret_record)->id) : source.local;
    return rc != 0 ? rc : vk_clone_size_check(op->pod, *ret_record, err);
}
