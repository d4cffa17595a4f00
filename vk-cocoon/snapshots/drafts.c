/* A draft is a local snapshot from which no guest can start. Only cocoon-qemu has drafts. The agent remembers the
 * hash of each of its pages, compares them with those of the snapshot that it resumes, and pulls only the pages that
 * differ. `snapshot import --onto` then moves the draft's memory and disk into a pending snapshot, patches and syncs
 * them, and writes the record. A file of which more than half has changed is pulled whole.
 *
 * A stale draft is therefore as safe as a recent one, and only makes the resume slower. The runtime refuses a file
 * whose inode, size, link count, or time of last write or change differs from those after the import. That finds
 * every change made through the file system. It does not read the file again, so damage below the file system goes
 * unnoticed, as it does in the files of any pull. After any error, the agent removes the draft and pulls the whole
 * snapshot.
 *
 * A draft holds a guest's memory unencrypted, so the target imports one, or caches packs, only if the pod could be
 * scheduled there: it checks its readiness, labels, platform, taints and capacity. The draft serves only a snapshot
 * with the same owner and key. The agent checks every ten seconds whether the move has ended or was cancelled, the
 * set is suspended or gone, the key is gone, or the host is short of space, and then removes the draft. It also does
 * so when another operation needs the space, after its own restart, and ten minutes after it last saw the old pod
 * moving to it. */
#include "snapshots/drafts.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/snapshot_owner.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "oci/snapshot_internal.h"
#include "snapshots/snapshots_internal.h"

#define REMOVE_MS 60000

struct vk_drafts *vk_snapshots_drafts(struct vk_snapshots *snapshots) {
    return &snapshots->drafts;
}

bool vk_drafts_are_supported(const struct vk_snapshots *snapshots) {
    const struct vk_runtime *runtime = &snapshots->runtime;

    return runtime->ops->has_drafts && runtime->ops->has_drafts(runtime->ctx);
}

/* Without the admission policies a pod's annotations can name any VM, but not another namespace. */
bool vk_manifest_belongs_to(const struct cc_manifest *manifest, const struct cc_pod *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_owner owner, user;

    cc_snapshot_owner_parse(&manifest->annotations, &owner);
    cc_snapshot_owner_of_pod(pod, &user);
    if (cc_manifest_key(manifest) && !cc_snapshot_key_belongs_to(cc_manifest_key(manifest), user.namespace))
        return false;
    return cc_text_equal(owner.namespace, user.namespace) && !cc_snapshot_owner_refusal(&owner, &user, &arena);
}

/* --- the list ----------------------------------------------------------------------------------------------------- */

static void free_draft(struct vk_draft *draft) {
    vk_snapshot_lease_release(&draft->lease);
    cc_page_table_free(draft->pages);
    cc_pod_unref(draft->pod);
    free(draft->name);
    free(draft->id);
    free(draft->key_name);
    free(draft);
}

static void put(struct vk_snapshots *snapshots, struct vk_draft *draft) {
    draft->next = snapshots->drafts.first;
    snapshots->drafts.first = draft;
    cc_event_set(&snapshots->drafts.is_due);
}

/* The link to the VM's draft, or the NULL at the end of the list. */
static struct vk_draft **find(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name) {
    struct vk_draft **link = &snapshots->drafts.first;

    while (*link && ((*link)->is_spent || !cc_text_equal((*link)->pod->base.meta.namespace, namespace) ||
                     !cc_text_equal(cc_pod_annotation((*link)->pod, CC_KEY_VM_NAME), vm_name)))
        link = &(*link)->next;
    return link;
}

bool vk_draft_exists(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name) {
    return *find(snapshots, namespace, vm_name) != NULL;
}

struct vk_draft *vk_draft_take(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name) {
    struct vk_draft **link = find(snapshots, namespace, vm_name), *draft = *link;

    if (draft)
        *link = draft->next;
    return draft;
}

int vk_draft_check(const struct vk_draft *draft, const struct cc_manifest *snapshot, struct cc_err *err) {
    if (vk_manifest_belongs_to(snapshot, draft->pod) &&
        cc_text_equal(cc_text_or(cc_manifest_key(snapshot), ""), cc_text_or(draft->key_name, "")))
        return 0;
    return cc_err_set(err, CC_CONFLICT, "the snapshot has another owner or key than the draft");
}

void vk_draft_spend(struct vk_snapshots *snapshots, struct vk_draft *draft) {
    draft->is_spent = true;
    put(snapshots, draft);
}

static struct vk_draft *take_spent(struct vk_snapshots *snapshots) {
    struct vk_draft **link = &snapshots->drafts.first;

    while (*link && !(*link)->is_spent)
        link = &(*link)->next;
    struct vk_draft *draft = *link;

    if (draft)
        *link = draft->next;
    return draft;
}

bool vk_drafts_remove_spent(struct vk_snapshots *snapshots) {
    struct vk_draft *failed = NULL;
    bool had_one = false;

    for (struct vk_draft *draft; (draft = take_spent(snapshots)); had_one = true) {
        struct cc_err err = {0};
        CC_DEADLINE_MS(REMOVE_MS);

        vk_snapshot_lease_release(&draft->lease);
        if (vk_local_snapshot_remove(snapshots, draft->name, &err) == 0) {
            free_draft(draft);
            continue;
        }
        if (err.code != CC_CANCELED)
            cc_log_warn("draft not removed, that is retried", CC_KV("snapshot", draft->name), CC_KV("error", err.msg));
        draft->next = failed;
        failed = draft;
    }
    for (struct vk_draft *draft; (draft = failed);) {
        failed = draft->next;
        put(snapshots, draft);
    }
    return had_one;
}

bool vk_drafts_clear(struct vk_snapshots *snapshots) {
    for (struct vk_draft *draft = snapshots->drafts.first; draft; draft = draft->next)
        draft->is_spent = true;
    return vk_drafts_remove_spent(snapshots);
}

void vk_drafts_free(struct vk_snapshots *snapshots) {
    for (struct vk_draft *draft; (draft = snapshots->drafts.first);) {
        snapshots->drafts.first = draft->next;
        free_draft(draft);
    }
}

/* --- importing ---------------------------------------------------------------------------------------------------- */

/* A draft is named like a pulled snapshot, because earlier releases also collect such names, and no pod may use one as
 * its VM or image. */
static char *new_name(struct vk_snapshots *snapshots, const struct cc_pod *pod) {
    char *purpose cc_cleanup(cc_free_p) =
        cc_xasprintf("draft %u of %s", ++snapshots->drafts_begun, cc_text_or(pod->base.meta.uid, ""));
    char digest[CC_DIGEST_BYTES];

    cc_digest_of(purpose, strlen(purpose), digest);
    return cc_xasprintf(VK_PULLED_PREFIX "%.*s", VK_PULLED_DIGITS, strchr(digest, ':') + 1);
}

struct admission {
    struct vk_snapshots *snapshots;
    const char *vm_name;
    void *ticket;
};

CC_YIELDS static int admit(void *ctx, const struct cc_manifest *manifest, const struct cc_snapshot_config *config,
                           struct cc_err *err) {
    struct admission *admission = ctx;
    const struct vk_download_guard *guard = &admission->snapshots->guard;
    const struct vk_download download = {admission->vm_name, CC_TAG_BASE, manifest, config, .is_draft = true};

    return guard->begin ? guard->begin(guard->ctx, &download, &admission->ticket, err) : 0;
}

/* The import takes no slot of the pull gate, so that it never delays the pull of a guest that is already stopped. */
CC_YIELDS static int import_base(struct vk_snapshots *snapshots, struct vk_draft *draft, const struct cc_manifest *base,
                                 struct cc_err *err) {
    struct admission admission = {snapshots, cc_pod_annotation(draft->pod, CC_KEY_VM_NAME), NULL};
    struct vk_import import = {.runtime = &snapshots->runtime, .name = draft->name, .is_draft = true};
    const struct cc_writer sink = vk_import_sink(&import);
    struct cc_pull_counts counts = {0};
    const struct cc_snapshot_pull_options options = {.repository = admission.vm_name,
                                                     .tag = CC_TAG_BASE,
                                                     .spool_directory = snapshots->spool_directory,
                                                     .cache = snapshots->cache,
                                                     .counts = &counts,
                                                     .namespace = draft->pod->base.meta.namespace,
                                                     .omits_zeros = true,
                                                     .admit = admit,
                                                     .admit_ctx = &admission};
    void (*end)(void *ticket) = snapshots->guard.end;
    const struct cc_store_pull store = {
        .manifest = base, .checked = snapshots->checked_packs, .ret_pages = &draft->pages};
    int rc = cc_snapshot_pull_to_store(&snapshots->registry, &options, &store, &sink, err);

    rc = vk_import_end(&import, rc, err);
    if (admission.ticket)
        end(admission.ticket);
    cc_pack_cache_trim(&snapshots->cache);
    vk_meter_count(snapshots->moved_bytes, "prefetched", counts.fetched_bytes);
    return rc;
}

int vk_draft_create(struct vk_snapshots *snapshots, const struct cc_pod *pod, const struct cc_manifest *base,
                    struct cc_err *err) {
    const struct vk_runtime *runtime = &snapshots->runtime;
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct vk_draft *earlier = vk_draft_take(snapshots, pod->base.meta.namespace, vm_name);
    struct vk_draft *draft = CC_NEW(struct vk_draft);

    if (earlier)
        vk_draft_spend(snapshots, earlier);
    vk_drafts_remove_spent(snapshots);
    draft->pod = cc_pod_ref(pod);
    draft->name = new_name(snapshots, pod);
    draft->key_name = cc_manifest_key(base) ? cc_xstrdup(cc_manifest_key(base)) : NULL;
    vk_snapshot_lease_take(snapshots, draft->name, &draft->lease);
    int rc = import_base(snapshots, draft, base, err);

    if (rc == 0)
        rc = runtime->ops->snapshot_inspect(runtime->ctx, draft->name, &record, err);
    if (rc != 0) {
        vk_draft_spend(snapshots, draft);
        return cc_err_wrap(err, "import a draft of %s", vm_name);
    }
    draft->id = cc_xstrdup(record->id);
    draft->expires = cc_mono_add_ms(cc_now_mono(), VK_DRAFT_WAIT_MS);
    put(snapshots, draft);
    cc_log_info("draft imported", CC_KV("vm", vm_name), CC_KV("snapshot", draft->name));
    return 0;
}
