#include "snapshots/snapshots.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>

#include "aio/flights.h"
#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "oci/image_reads.h"
#include "oci/pack_check.h"
#include "oci/reference.h"
#include "oci/snapshot_internal.h"
#include "oci/spool.h"
#include "snapshots/open_addresses.h"
#include "snapshots/snapshots_internal.h"

#define PULL_BUDGET_MIB 2048 /* the library's own default is larger */

int vk_snapshots_new(struct cc_loop *loop, const struct vk_snapshots_options *options, struct vk_snapshots **ret,
                     struct cc_err *err) {
    int rc = vk_spool_prepare(options->spool_directory, err);

    if (rc != 0)
        return rc;
    /* Before any pod is served: a restore of the last life must not be taken for one of this. */
    if (!cc_text_is_empty(options->staging_directory))
        vk_staging_sweep(options->staging_directory);

    struct vk_snapshots *snapshots = CC_NEW(struct vk_snapshots);
    snapshots->loop = loop;
    snapshots->runtime = options->runtime;
    snapshots->has_registry = options->registry != NULL;
    if (options->registry)
        snapshots->registry = *options->registry;
    snapshots->keys = options->keys;
    snapshots->key_source = (struct cc_key_source){vk_keys_get, &snapshots->keys};
    if (options->keys.mode != CC_ENCRYPTION_OFF)
        snapshots->registry.keys = &snapshots->key_source;
    snapshots->node_name = cc_xstrdup(cc_text_or(options->node_name, ""));
    snapshots->spool_directory = cc_xstrdup(options->spool_directory);
    snapshots->staging_directory = cc_xstrdup(cc_text_or(options->staging_directory, ""));
    snapshots->store_directory = options->store_directory ? cc_xstrdup(options->store_directory) : NULL;
    snapshots->addresses_directory = options->addresses_directory ? cc_xstrdup(options->addresses_directory) : NULL;
    snapshots->chunk_mib = options->chunk_mib;
    snapshots->pull_concurrency = options->pull_concurrency;
    snapshots->pull_budget_mib = options->pull_budget_mib > 0 ? options->pull_budget_mib : PULL_BUDGET_MIB;
    snapshots->peers = options->peers;
    snapshots->base_check = options->base_check;
    snapshots->checked_packs =
        cc_checked_packs_new(options->pack_trust_ms > 0 ? options->pack_trust_ms : CC_PACK_TRUST_MS);
    snapshots->cache_directory = options->cache_directory ? cc_xstrdup(options->cache_directory) : NULL;
    snapshots->cache =
        (struct cc_pack_cache){snapshots->cache_directory, options->cache_mib << 20, options->cache_free_percent};
    if (options->metrics)
        vk_meter_declare_metrics(snapshots, options->metrics);
    vk_gate_init(&snapshots->pull_gate, options->pulls_at_once > 0 ? options->pulls_at_once : VK_PULLS_AT_ONCE);
    vk_gate_init(&snapshots->peer_gate,
                 options->peer_restores_at_once > 0 ? options->peer_restores_at_once : VK_PEER_RESTORES_AT_ONCE);
    vk_gate_init(&snapshots->push_gate, (options->pushes_at_once > 0 ? options->pushes_at_once : VK_PUSHES_AT_ONCE) +
                                            (options->spare_push_bytes > 0));
    snapshots->spare_push_bytes = options->spare_push_bytes;
    vk_gate_init(&snapshots->prefetch_gate, 1);
    vk_gate_init_capped(&snapshots->base_gate, SIZE_MAX, 1);
    snapshots->pulls = cc_flights_new(loop);
    snapshots->images = cc_flights_new_cancelling(loop, VK_IMAGE_UNWANTED_MS);
    *ret = snapshots;
    return 0;
}

void vk_snapshots_free(struct vk_snapshots *snapshots) {
    if (!snapshots)
        return;
    cc_flights_free(snapshots->pulls);
    cc_flights_free(snapshots->images);
    vk_drafts_free(snapshots);
    cc_arena_done(&snapshots->boot_arena);
    cc_checked_packs_free(snapshots->checked_packs);
    free(snapshots->node_name);
    free(snapshots->spool_directory);
    free(snapshots->store_directory);
    free(snapshots->addresses_directory);
    free(snapshots->staging_directory);
    free(snapshots->cache_directory);
    free(snapshots);
}

const struct cc_registry *vk_snapshots_registry(const struct vk_snapshots *snapshots) {
    return snapshots->has_registry ? &snapshots->registry : NULL;
}

const struct vk_keys *vk_snapshots_keys(const struct vk_snapshots *snapshots) {
    return &snapshots->keys;
}

int vk_snapshots_check_space(const struct vk_snapshots *snapshots, int64_t bytes, struct cc_err *err) {
    struct statvfs status;

    if (bytes > 0 && !cc_spool_has_space(snapshots->spool_directory, bytes))
        cc_pack_cache_forget(&snapshots->cache, NULL);
    if (statvfs(snapshots->spool_directory, &status) != 0)
        return cc_err_errno(err, errno, "free space of spool directory %s", snapshots->spool_directory);
    uint64_t available = (uint64_t)status.f_bavail * (uint64_t)status.f_frsize;
    if (bytes > 0 && available < (uint64_t)bytes)
        return cc_err_set(err, CC_LIMIT,
                          "no space left for a push: spool directory %s has %" PRIu64 " of %" PRId64 " bytes free",
                          snapshots->spool_directory, available, bytes);
    return 0;
}

/* --- pull --------------------------------------------------------------------------------------------------------- */

struct vk_pull {
    struct vk_snapshots *snapshots;
    char *namespace, *repository, *tag, *local, *flight;
    bool skip_if_local;
    char digest[CC_DIGEST_BYTES]; /* of the manifest that is pulled; "" until it is known */
    void *ticket;                 /* set by the download guard, which gets it back at the end */
    struct vk_draft *draft;       /* the draft that this pull patches; NULL = it pulls everything */
    char *open_addresses;         /* of its config; NULL until that is read */
    struct vk_pull *next;
};

void vk_snapshots_set_guard(struct vk_snapshots *snapshots, struct vk_download_guard guard) {
    snapshots->guard = guard;
}

void vk_snapshots_remove_guard(struct vk_snapshots *snapshots) {
    cc_flights_free(snapshots->pulls);
    snapshots->pulls = cc_flights_new(snapshots->loop);
    snapshots->guard = (struct vk_download_guard){0};
}

CC_YIELDS static int admit_pull(void *ctx, const struct cc_manifest *manifest, const struct cc_snapshot_config *config,
                                struct cc_err *err) {
    struct vk_pull *pull = ctx;
    const struct vk_download_guard *guard = &pull->snapshots->guard;
    const struct vk_download download = {pull->repository, pull->tag, manifest, config,
                                         .is_image = pull->skip_if_local};

    if (pull->draft && vk_draft_check(pull->draft, manifest, err) != 0)
        return CC_CONFLICT;
    free(pull->open_addresses);
    pull->open_addresses = cc_xstrdup(config->open_addresses);
    return guard->begin ? guard->begin(guard->ctx, &download, &pull->ticket, err) : 0;
}

static void free_pull(void *arg) {
    struct vk_pull *pull = arg;

    free(pull->repository);
    free(pull->tag);
    free(pull->namespace);
    free(pull->local);
    free(pull->flight);
    free(pull->open_addresses);
    free(pull);
}

static int pull_snapshot(struct vk_pull *pull, struct cc_err *err) {
    const struct vk_runtime *runtime = &pull->snapshots->runtime;
    struct cc_scope patience cc_cleanup(cc_scope_close);
    bool is_resume = strcmp(pull->tag, CC_TAG_HIBERNATE) == 0 || !pull->skip_if_local;
    const char *vm_name = is_resume ? pull->repository : NULL;
    struct vk_meter meter = vk_meter_begin(pull->snapshots, vm_name, "downloading", false);
    struct vk_import import = {.runtime = runtime,
                               .name = pull->local,
                               .onto = pull->draft ? pull->draft->id : NULL,
                               .patience = &patience,
                               .meter = &meter};
    struct cc_writer sink = vk_import_sink(&import);

    cc_scope_open(&patience, VK_FLIGHT_MS, false);
    if (pull->skip_if_local) {
        struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
        int rc = runtime->ops->snapshot_inspect(runtime->ctx, pull->local, &record, err);

        /* Found is used, everything else leads to the pull. */
        if (rc == 0 || rc == CC_CANCELED || rc == CC_TIMEOUT)
            return rc;
    }
    struct cc_snapshot_pull_options options = {
        .repository = pull->repository,
        .tag = pull->tag,
        .spool_directory = pull->snapshots->spool_directory,
        .concurrency = pull->snapshots->pull_concurrency,
        .budget_mib = pull->snapshots->pull_budget_mib,
        .gate = &pull->snapshots->pull_gate.slots,
        .share = vk_gate_share_ref(&pull->snapshots->pull_gate, pull->namespace),
        .ret_digest = pull->digest,
        .cache = pull->snapshots->cache,
        .counts = &meter.counts,
        .namespace = pull->namespace,
        .omits_zeros = true,
        .admit = admit_pull,
        .admit_ctx = pull,
    };
    const struct cc_store_pull store = {.draft = pull->draft ? pull->draft->pages : NULL,
                                        .checked = pull->snapshots->checked_packs};
    /* A repository that is no VM's is that of a template, which a user has named as an image. */
    const struct cc_registry registry = cc_text_starts_with(pull->repository, "vk-")
                                            ? pull->snapshots->registry
                                            : cc_registry_for_images(&pull->snapshots->registry);
    int rc = cc_snapshot_pull_to_store(&registry, &options, &store, &sink, err);
    vk_gate_share_unref(&pull->snapshots->pull_gate, pull->namespace);
    rc = vk_import_end(&import, rc, err);
    if (pull->ticket)
        pull->snapshots->guard.end(cc_take(pull->ticket));
    vk_meter_count(pull->snapshots->moved_bytes, "downloaded", meter.counts.fetched_bytes);
    vk_meter_count(pull->snapshots->moved_bytes, "cached", meter.counts.cached_bytes);
    if (rc != 0)
        return cc_err_wrap(err, "import as %s", pull->local), rc;
    vk_open_addresses_store(pull->snapshots, pull->local, pull->open_addresses);
    cc_log_info("snapshot pulled", CC_KV("repository", pull->repository), CC_KV("tag", pull->tag),
                CC_KV("snapshot", pull->local));
    return 0;
}

/* If the pull onto a draft fails, the draft is removed before the whole snapshot is pulled, which needs its space. */
static int pull_with_draft(struct vk_pull *pull, struct cc_err *err) {
    struct vk_snapshots *snapshots = pull->snapshots;
    struct cc_err failure = {0};

    pull->draft = pull->skip_if_local ? NULL : vk_draft_take(snapshots, pull->namespace, pull->repository);
    if (!pull->draft)
        return pull_snapshot(pull, err);
    int rc = pull_snapshot(pull, &failure);

    vk_draft_spend(snapshots, cc_take(pull->draft));
    vk_meter_count(snapshots->draft_uses, rc == 0 ? "ok" : "failed", 1);
    if (rc == 0)
        return 0;
    cc_log_warn("draft cannot be used, the whole snapshot is pulled", CC_KV("repository", pull->repository),
                CC_KV("error", failure.msg));
    vk_drafts_remove_spent(snapshots);
    return pull_snapshot(pull, err);
}

static struct vk_pull *find_running(const struct vk_snapshots *snapshots, const char *local) {
    struct vk_pull *pull = snapshots->running;

    while (pull && strcmp(pull->local, local) != 0)
        pull = pull->next;
    return pull;
}

static int run_pull(void *arg, struct cc_err *err) {
    struct vk_pull *pull = arg;
    struct vk_snapshots *snapshots = pull->snapshots;

    /* Two importers under one name would leave a mixture. */
    while (find_running(snapshots, pull->local)) {
        cc_event_clear(&snapshots->pull_ended);
        int rc = cc_event_wait(&snapshots->pull_ended, err);
        if (rc != 0)
            return cc_err_wrap(err, "wait for an older pull of %s", pull->local), rc;
    }
    pull->next = snapshots->running;
    snapshots->running = pull;
    int rc = pull_with_draft(pull, err);
    struct vk_pull **link = &snapshots->running;
    while (*link != pull)
        link = &(*link)->next;
    *link = pull->next;
    cc_event_set(&snapshots->pull_ended);
    return rc;
}

/* The flight that a caller may share. A pull outlives its callers, and the guest may have slept elsewhere since it
 * began: then it brings an old memory, which must not pass for the present one. */
static int choose_flight(const struct vk_pull *pull, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    const struct vk_pull *running = find_running(pull->snapshots, pull->local);

    *ret = running ? cc_arena_strdup(arena, running->flight) : pull->local;
    if (!running || !*running->digest || pull->skip_if_local)
        return 0;
    const char *digest = cc_arena_strdup(arena, running->digest);
    int rc = cc_snapshot_read_back(&pull->snapshots->registry, pull->repository, pull->tag, digest, err);
    if (rc != CC_CONFLICT)
        return rc;
    *ret = cc_arena_printf(arena, "%s after %s", pull->local, digest);
    return 0;
}

int vk_snapshots_pull(struct vk_snapshots *snapshots, const char *namespace, const char *repository, const char *tag,
                      const char *local, bool skip_if_local, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *flight;

    if (!snapshots->has_registry)
        return cc_err_set(err, CC_UNSUPPORTED, "pull snapshot %s:%s: no registry is configured", repository, tag);

    struct vk_pull *pull = CC_NEW(struct vk_pull);
    *pull = (struct vk_pull){
        .snapshots = snapshots,
        .namespace = cc_xstrdup(namespace),
        .repository = cc_xstrdup(repository),
        .tag = cc_xstrdup(tag),
        .local = cc_xstrdup(local),
        .skip_if_local = skip_if_local,
    };
    int rc = choose_flight(pull, &arena, &flight, err);
    if (rc != 0)
        return free_pull(pull), rc;
    pull->flight = cc_xstrdup(flight);
    return cc_flights_do(snapshots->pulls, flight, 0, run_pull, pull, free_pull, err);
}
