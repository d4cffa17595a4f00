#include "provider/ops/clone_source.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/snapshot_owner.h"
#include "meta/vm_name.h"
#include "oci/reference.h"

#define VM_PREFIX "vk-"
#define VM_HASH_DIGITS 6
/* A forced pull is stored under its digest: the usual name may be in use by a clone, or be another pod's only copy. The
 * snapshot GC collects names of this form. */
#define PULLED_PREFIX "vk-pulled:"
#define PULLED_DIGITS 32

struct source {
    const char *repository, *reference, *local;
    bool was_read;
    bool is_found; /* the registry has the reference */
    struct cc_snapshot_owner owner;
    char digest[CC_DIGEST_BYTES];
};

/* --- names -------------------------------------------------------------------------------------------------------- */

/* Of a local copy, a fork baseline, an import or a capture. */
static const char *vm_name_of(const char *snapshot, struct cc_arena *arena) {
    const char *start = snapshot + (cc_text_starts_with(snapshot, CC_FORK_PREFIX) ? strlen(CC_FORK_PREFIX) : 0);
    char *name = cc_arena_strndup(arena, start, strcspn(start, ":"));

    if (cc_text_ends_with(name, CC_IMPORT_SUFFIX))
        name[strlen(name) - strlen(CC_IMPORT_SUFFIX)] = '\0';
    else if (cc_text_ends_with(name, CC_CAPTURE_SUFFIX))
        name[strlen(name) - strlen(CC_CAPTURE_SUFFIX)] = '\0';
    return name;
}

/* Other snapshots are templates, which have no owner and are cloned without the registry. */
static bool is_of_a_guest(struct vk_op *op, const struct vk_snapshot_record *record) {
    return cc_text_starts_with(vm_name_of(record->name, &op->arena), VM_PREFIX) ||
           cc_text_starts_with(cc_text_or(record->description, ""), "vk-cocoon ");
}

/* A VM's name ends in a hash of its namespace and pod, so no namespace can claim another's. */
static bool may_be_foreign(struct vk_op *op, const char *snapshot) {
    const char *name = vm_name_of(snapshot, &op->arena), *hash = strrchr(name, '-');
    const char *prefix = cc_arena_printf(&op->arena, VM_PREFIX "%s-", op->entry->namespace);

    if (cc_text_starts_with(snapshot, PULLED_PREFIX) || cc_vm_name_is_shortened(name))
        return true;
    if (!cc_text_starts_with(name, VM_PREFIX) || strlen(hash + 1) != VM_HASH_DIGITS ||
        strspn(hash + 1, "0123456789abcdef") != VM_HASH_DIGITS)
        return false;
    if (!cc_text_starts_with(name, prefix) || hash <= name + strlen(prefix))
        return true;
    const char *pod = cc_arena_strndup(&op->arena, name + strlen(prefix), (size_t)(hash - name) - strlen(prefix));

    return !cc_text_equal(cc_vm_name(op->entry->namespace, pod, &op->arena), name);
}

/* --- owners ------------------------------------------------------------------------------------------------------- */

static int judge(struct vk_op *op, const struct cc_snapshot_owner *owner, struct cc_err *err) {
    struct cc_snapshot_owner user;

    cc_snapshot_owner_of_pod(op->pod, &user);
    const char *refusal = cc_snapshot_clone_refusal(owner, &user, &op->arena);

    if (!refusal || op->provider->options.allows_foreign_clones)
        return 0;
    return cc_err_set(err, CC_DENIED, "snapshot %s %s", op->spec.image, refusal);
}

/* One request gives the owner and the digest. */
static int read_manifest(struct vk_op *op, struct source *source, struct cc_err *err) {
    const struct cc_registry *registry = vk_registry(op->provider);
    struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_strmap annotations = {0};
    int rc = registry->ops->get_manifest(registry->ctx, source->repository, source->reference, &bytes, err);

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
    return 0;
}

static const struct cc_pod *pod_of_vm(const struct vk_provider *provider, const char *vm_name) {
    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (cc_text_equal(vk_entry_annotation(entry, CC_KEY_VM_NAME), vm_name))
            return vk_entry_newest(entry, entry->pod);
    }
    return NULL;
}

/* The host's snapshot of a VM's name need not be what `:latest` names: it may be that guest's last hibernate. So its
 * pod or its :hibernate tag has to agree too. When nothing names an owner, the VM's name decides. */
static int check_local(struct vk_op *op, const char *snapshot, bool is_in_registry, bool was_pulled,
                       struct cc_err *err) {
    struct source tag = {.repository = vm_name_of(snapshot, &op->arena), .reference = CC_TAG_HIBERNATE};
    bool is_copy = cc_text_starts_with(tag.repository, VM_PREFIX) && !strchr(snapshot, ':');
    const struct cc_pod *pod = is_copy ? pod_of_vm(op->provider, tag.repository) : NULL;

    if (pod) {
        cc_snapshot_owner_of_pod(pod, &tag.owner);
        return cc_text_is_empty(tag.owner.cluster) ? 0 : judge(op, &tag.owner, err);
    }
    if (was_pulled || !may_be_foreign(op, snapshot))
        return 0;
    if (is_copy && vk_registry(op->provider) && read_manifest(op, &tag, err) != 0)
        return err->code;
    if (tag.is_found)
        return judge(op, &tag.owner, err);
    /* An older operator knows no owners. */
    if (is_in_registry || cc_text_is_empty(cc_pod_annotation(op->pod, CC_KEY_CLUSTER)))
        return 0;
    return cc_err_set(err, CC_DENIED,
                      "snapshot %s is of a guest that is not known to belong to namespace %s, and nothing shows that "
                      "it is shared; its owner can share later snapshots with " CC_KEY_SHARE_SNAPSHOTS "=%s",
                      op->spec.image, op->entry->namespace, op->entry->namespace);
}

/* record: of the host's snapshot, or NULL. While the registry fails, that one serves unless it may be another's. */
static int check_tag(struct vk_op *op, struct source *source, const struct vk_snapshot_record *record,
                     struct cc_err *err) {
    if (!vk_registry(op->provider) || source->was_read)
        return 0;
    source->was_read = true;
    int rc = read_manifest(op, source, err);

    if (rc != 0)
        return record && !op->spec.force_pull && rc != CC_CANCELED && !may_be_foreign(op, record->name) ? 0 : rc;
    return source->is_found ? judge(op, &source->owner, err) : 0;
}

/* --- the whole ---------------------------------------------------------------------------------------------------- */

static int pull(struct vk_provider *provider, const struct source *source, struct vk_snapshot_record **ret,
                struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    struct cc_mono start = cc_now_mono();
    int rc =
        vk_snapshots_pull(provider->options.snapshots, source->repository, source->reference, source->local, true, err);

    if (rc != 0)
        return rc;
    vk_observe_since(provider->metrics.pull_seconds, start, NULL);
    rc = runtime->ops->snapshot_inspect(runtime->ctx, source->local, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "inspect imported snapshot %s", source->local);
}

/* What is likely to be refused is not downloaded first. */
static int fetch(struct vk_op *op, struct source *source, struct vk_snapshot_record **record, struct cc_err *err) {
    bool may_have_owner =
        !op->provider->options.allows_foreign_clones && cc_text_starts_with(source->repository, VM_PREFIX);

    if ((op->spec.force_pull || may_have_owner) && check_tag(op, source, *record, err) != 0)
        return err->code;
    if (op->spec.force_pull && source->is_found) {
        vk_snapshot_record_free(cc_take(*record));
        source->reference = source->digest;
        source->local =
            cc_arena_printf(&op->arena, PULLED_PREFIX "%.*s", PULLED_DIGITS, strchr(source->digest, ':') + 1);
        vk_text_replace(&op->entry->pulled_source, source->local);
    }
    return !*record && vk_registry(op->provider) ? pull(op->provider, source, record, err) : 0;
}

int vk_clone_source_ensure(struct vk_op *op, const char **ret_name, struct vk_snapshot_record **ret_record,
                           struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct source source = {0};

    cc_ref_split(op->spec.image, &op->arena, &source.repository, &source.reference);
    source.local = cc_local_snapshot_name(source.repository, source.reference, &op->arena);
    source.reference = cc_text_or(source.reference, CC_TAG_LATEST);
    int found = runtime->ops->snapshot_inspect(runtime->ctx, source.local, ret_record, err);

    if (found == CC_CANCELED)
        return found;
    int rc = fetch(op, &source, ret_record, err);
    const struct vk_snapshot_record *record = *ret_record;

    vk_count1(op->provider->metrics.snapshot_pull, rc == 0 ? "ok" : "failed");
    *ret_name = source.local;
    if (rc != 0 || (op->spec.force_pull && source.is_found) || op->provider->options.allows_foreign_clones)
        return rc;
    if (record && is_of_a_guest(op, record) && check_tag(op, &source, record, err) != 0)
        return err->code;
    /* The CLI also finds a snapshot by its id, so the record's name counts. */
    return check_local(op, record ? record->name : source.local, source.is_found, found == CC_NOT_FOUND && record, err);
}
