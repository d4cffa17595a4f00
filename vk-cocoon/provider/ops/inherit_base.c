#include "provider/ops/inherit_base.h"

#include <string.h>

#include "base/text.h"
#include "meta/drain_target.h"
#include "meta/fork_source.h"
#include "meta/pending_save.h"
#include "meta/pod_origin.h"
#include "meta/reboot.h"
#include "meta/snapshot_owner.h"
#include "meta/synced.h"
#include "obs/log.h"
#include "oci/encryption.h"
#include "oci/late_write.h"
#include "oci/manifest_blobs.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "oci/snapshot_config.h"
#include "oci/snapshot_copy.h"
#include "provider/host/base_writes.h"
#include "provider/host/fork_captures.h"
#include "provider/host/own_base.h"
#include "provider/monitor/heritage.h"
#include "provider/monitor/periodic_copies.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/push_base.h"
#include "provider/ops/push_key.h"
#include "provider/state/access.h"
#include "provider/state/guest_facts.h"
#include "snapshots/drafts.h"

#define READ_MS 2000
#define MOUNTS_AT_ONCE 8
#define HEIR_POLL_MS 20

/* --- the source --------------------------------------------------------------------------------------------------- */

/* The digest of the snapshot that the pod's VM has resumed; "" = none. A disk that was booted may have another size. */
static const char *origin_of(struct vk_op *op) {
    if (*vk_entry_annotation(op->entry, CC_KEY_STATE_LOSS) || *vk_entry_annotation(op->entry, CC_KEY_BOOTED_FROM))
        return "";
    return cc_arena_strdup(&op->arena, cc_pod_memory(op->pod).digest);
}

/* Adds the tag's manifest to the heritage if a failover of the source would resume it. */
CC_YIELDS static void read_state(struct vk_op *op, const char *tag, struct vk_heritage *heritage) {
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_snapshot_owner user, owner;
    char digest[CC_DIGEST_BYTES];
    struct cc_err err = {0};

    if (cc_base_tag_read(vk_registry(op->provider), op->spec.vm_name, tag, &base, &err) != 0 ||
        cc_base_tag_take_snapshot(&base, &manifest, digest, &err) != 0 || !manifest)
        return;
    const struct cc_strmap *annotations = &manifest->annotations;
    bool is_of_vm = cc_text_equal(cc_strmap_text(annotations, CC_ANNOTATION_SAVED_FROM), op->vm_id) &&
                    !cc_strmap_has(annotations, CC_ANNOTATION_COPIED_FROM);

    cc_snapshot_owner_of_pod(op->pod, &user);
    cc_snapshot_owner_parse(annotations, &owner);
    if (cc_snapshot_owner_refusal(&owner, &user, &op->arena) ||
        !(is_of_vm ? cc_rfc3339_parse(cc_strmap_text(annotations, CC_ANNOTATION_SAVED), &heritage->saved)
                   : cc_text_equal(digest, origin_of(op))))
        return;
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, CC_MANIFEST_BYTES_MAX);
    cc_snapshot_manifest_encode(manifest, &text);
    heritage->repository = op->spec.vm_name;
    heritage->manifest = cc_arena_strndup(&op->arena, text.data, text.len);
}

/* A new reference, or NULL if this host makes no copies. */
CC_YIELDS static json_t *read_heritage(struct vk_op *op) {
    const struct vk_provider_options *options = &op->provider->options;

    if (options->copy_interval_ms == 0 || !vk_drafts_are_supported(options->snapshots) || !vk_push_is_incremental(op))
        return NULL;
    struct vk_heritage heritage = vk_copies_describe_source(op->entry);
    CC_DEADLINE_MS(READ_MS);

    /* A fork that is forked at once passes on what it has not taken over yet. */
    if (vk_copies_is_heir(op->entry))
        return json_incref(op->entry->capture.heritage);
    if (heritage.had_state)
        read_state(op, CC_TAG_BASE, &heritage);
    if (!*heritage.repository && *origin_of(op))
        read_state(op, CC_TAG_RESUMED_BASE, &heritage);
    return vk_heritage_encode(&heritage);
}

CC_YIELDS static void note_heritage(void *argument) {
    struct vk_op *op = argument;

    op->fork_capture->heritage = read_heritage(op);
}

/* The worker is busy with the capture, so it cannot write a later state meanwhile. */
struct cc_fiber *vk_heritage_start_read(struct vk_op *op) {
    return cc_fiber_start(cc_loop_current(), "read heritage", note_heritage, op);
}

static bool has_heir(const struct vk_op *op) {
    for (struct vk_entry *entry = op->provider->entries; entry; entry = entry->hh.next)
        if (vk_copies_is_heir(entry) &&
            cc_text_equal(vk_heritage_of(entry->capture.heritage).repository, op->spec.vm_name))
            return true;
    return false;
}

int vk_await_heirs(struct vk_op *op, struct cc_err *err) {
    int rc = 0;

    for (int64_t ms = 0; rc == 0 && ms < VK_INHERIT_MS_MAX && has_heir(op); ms += HEIR_POLL_MS) {
        vk_copies_start_heirs(op->provider);
        rc = cc_sleep_ms(HEIR_POLL_MS, err);
    }
    return rc;
}

/* --- the fork ----------------------------------------------------------------------------------------------------- */

struct mounts {
    const struct cc_registry *registry;
    const char *from, *to;
};

CC_YIELDS static int mount_blob(void *ctx, const struct cc_descriptor *blob, struct cc_err *err) {
    const struct mounts *mounts = ctx;
    bool is_mounted = false;
    int rc = cc_registry_mount(mounts->registry, mounts->to, blob->digest, mounts->from, &is_mounted, err);

    return rc != 0 || is_mounted ? rc : cc_err_set(err, CC_UNSUPPORTED, "the registry does not mount its blobs");
}

/* Makes it a save of the fork's VM. What describes the content stays, and what describes the source's save goes. */
static void relabel(struct vk_op *op, const struct cc_pod *live, struct cc_wall saved, struct cc_manifest *manifest) {
    static const char *const dropped[] = {
        CC_ANNOTATION_OWNER_CLUSTER, CC_ANNOTATION_OWNER_NAMESPACE, CC_ANNOTATION_OWNER_NAMESPACE_UID,
        CC_ANNOTATION_OWNER_SET,     CC_ANNOTATION_OWNER_ROLE,      CC_ANNOTATION_OWNER_TOKEN,
        CC_ANNOTATION_SHARED_WITH,   CC_ANNOTATION_SHARED_UIDS,     CC_ANNOTATION_FROM_NODE,
        CC_ANNOTATION_EVICTED_POD,   CC_ANNOTATION_STATE_LOSS,      CC_ANNOTATION_KEPT_AS,
        CC_ANNOTATION_COPIED_FROM,   CC_ANNOTATION_COPIED_FOR,      CC_ANNOTATION_MADE_FROM,
        CC_ANNOTATION_EPOCH,         CC_ANNOTATION_REPLACES,        CC_ANNOTATION_FORK_SOURCE,
        CC_ANNOTATION_CAPTURED_ON,   CC_ANNOTATION_DRAFTED_ON,      CC_ANNOTATION_SET_UID,
        CC_ANNOTATION_CREATED_FOR,   CC_ANNOTATION_VM_ID,           CC_ANNOTATION_SYNCED_FOR};
    const struct cc_position position = cc_position_of_pod(live, CC_STAGE_RUNNING);
    struct cc_strmap *annotations = &manifest->annotations;
    struct cc_snapshot_owner owner;
    char time[CC_RFC3339_BYTES];

    for (size_t i = 0; i < CC_ARRAY_LENGTH(dropped); i++)
        cc_strmap_remove(annotations, dropped[i]);
    cc_snapshot_owner_of_pod(op->pod, &owner);
    cc_snapshot_owner_apply(&owner, annotations, &manifest->arena);
    cc_pod_origin_apply(op->pod, annotations, &manifest->arena);
    vk_guest_facts_export(op->entry, annotations, &manifest->arena);
    cc_position_apply(&position, annotations, &manifest->arena);
    cc_strmap_set(annotations, &manifest->arena, CC_ANNOTATION_SAVED, cc_rfc3339_seconds(saved, time));
    cc_strmap_set(annotations, &manifest->arena, CC_ANNOTATION_UPLOADED_BYTES, "0");
    manifest->artifact_type = CC_TYPE_BASE_V3;
}

/* The blobs are in the fork's repository by now, so the copy only checks them and writes the tag. That is not
 * interrupted, since the deletion of the set would have to wait for a write that may still arrive. */
CC_YIELDS static int write_base(struct vk_op *op, struct cc_wall saved, struct cc_manifest *manifest,
                                struct cc_err *err) {
    struct vk_base own = {.repository = op->spec.vm_name, .tag = CC_TAG_BASE};
    const struct cc_pod *live = NULL;
    char digest[CC_DIGEST_BYTES];
    int rc = vk_pod_read(op, &live, err);

    if (rc != 0)
        return rc;
    relabel(op, live, saved, manifest);
    cc_pod_unref(live);
    vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    json_t *record = vk_base_write_begin(op->provider, op->pod, &own);

    rc = cc_snapshot_copy(vk_registry(op->provider), own.repository, manifest, own.repository, own.tag, digest, err);
    own.may_arrive_late = rc != 0 && cc_write_may_arrive_late(err);
    vk_base_write_end(op->provider, record, &own, op->entry->has_left);
    return rc;
}

/* A base that the fork has already is newer, or else is not the fork's to replace with an older state. */
CC_YIELDS static int share_blobs(struct vk_op *op, const char *source, const struct cc_manifest *manifest,
                                 struct cc_err *err) {
    struct mounts mounts = {vk_registry(op->provider), source, op->spec.vm_name};
    bool has_base = false;
    CC_DEADLINE_MS(VK_INHERIT_MS_MAX);

    if (vk_push_is_encrypted(op) != (cc_manifest_key(manifest) != NULL))
        return cc_err_set(err, CC_UNSUPPORTED, "encryption was turned on or off since");
    if (vk_own_base_check(op->provider, op->pod, CC_TAG_BASE, &has_base, err) != 0)
        return err->code;
    if (has_base)
        return cc_err_set(err, CC_EXISTS, "%s:" CC_TAG_BASE " exists", op->spec.vm_name);
    return cc_manifest_for_each_blob(manifest, MOUNTS_AT_ONCE, mount_blob, &mounts, err);
}

void vk_inherit_base(struct vk_op *op) {
    json_t *value cc_cleanup(cc_json_decref_p) = json_incref(op->entry->capture.heritage);
    const struct vk_heritage heritage = vk_heritage_of(value);
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_err err = {0};
    int rc = cc_manifest_parse(heritage.manifest, strlen(heritage.manifest), &manifest, &err);

    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    if (rc == 0)
        rc = share_blobs(op, heritage.repository, manifest, &err);
    if (rc == 0)
        rc = write_base(op, heritage.saved, manifest, &err);
    vk_interrupts_end(op->entry);
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_warn("the fork has not taken over the copy of its source, and gets its own",
                    CC_KV("pod", op->entry->key), CC_KV("error", err.msg));
    vk_copies_end_heritage(op->entry, rc == 0);
}
