#include "snapshots/prefetch.h"

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/drain_target.h"
#include "meta/keys.h"
#include "meta/node_fit.h"
#include "meta/platform.h"
#include "meta/vm_spec.h"
#include "obs/log.h"
#include "oci/media_types.h"
#include "oci/page_fetch.h"
#include "oci/reference.h"
#include "oci/scratch.h"
#include "oci/snapshot_internal.h"
#include "oci/spool.h"
#include "runtime/mounts.h"
#include "snapshots/loaded.h"
#include "snapshots/mounts.h"
#include "snapshots/snapshots_internal.h"

int vk_prefetch_ask(struct vk_snapshots *snapshots, const char *node_name, const struct vk_prefetch_request *request,
                    struct cc_err *err) {
    int rc = snapshots->peers.prefetch ? snapshots->peers.prefetch(snapshots->peers.ctx, node_name, request, err) : 0;

    return rc == 0 ? 0 : cc_err_wrap(err, "ask node %.253s to prefetch", node_name);
}

/* --- downloading -------------------------------------------------------------------------------------------------- */

struct download {
    struct cc_page_source source;
    const struct cc_manifest *base;
    size_t next_pack; /* a layer, which follows its index */
    int64_t bytes_left;
};

CC_YIELDS static int cache_blob(const struct cc_page_source *source, const char *origin,
                                const struct cc_descriptor *blob, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = cc_pack_cache_open(&source->cache, origin, blob->digest, blob->size);

    if (fd >= 0)
        return 0;
    if (!cc_spool_has_space(source->spool_directory, CC_PAGE_FETCHES_AT_ONCE * blob->size))
        return cc_err_set(err, CC_LIMIT, "no space left in %s", source->spool_directory);
    int rc = cc_scratch_open(source->spool_directory, &fd, err);
    struct cc_scratch_sink file = {fd, 0, blob->size};

    if (rc == 0)
        rc = cc_page_fetch_blob(source, blob->digest, blob->size, &(struct cc_writer){cc_scratch_sink_write, &file},
                                err);
    if (rc == 0)
        cc_pack_cache_put(&source->cache, origin, blob->digest, fd);
    return rc;
}

CC_YIELDS static int take_packs(void *argument, struct cc_err *err) {
    struct download *download = argument;

    while (download->next_pack < download->base->layer_count) {
        const struct cc_descriptor *pack = &download->base->layers[download->next_pack];
        const char *origin = cc_strmap_text(&pack->annotations, CC_ANNOTATION_PACK_ORIGIN);

        download->next_pack += 2;
        for (const struct cc_descriptor *blob = pack - 1; blob <= pack; blob++) {
            if (!cc_digest_is_valid(blob->digest) || blob->size <= 0)
                return cc_err_set(err, CC_PROTOCOL, "a layer of the base has a malformed digest or size");
            if (blob->size > download->bytes_left)
                return 0;
            download->bytes_left -= blob->size;
            int rc = cache_blob(&download->source, origin, blob, err);

            if (rc != 0)
                return rc;
        }
    }
    return 0;
}

/* The other half of the cache is for the changed pages and for other guests. */
CC_YIELDS static int download_base(struct vk_snapshots *snapshots, const char *vm_name, const struct cc_manifest *base,
                                   struct cc_err *err) {
    struct cc_pull_counts counts = {0};
    struct download download = {.source = {.registry = &snapshots->registry,
                                           .repository = vm_name,
                                           .spool_directory = snapshots->spool_directory,
                                           .cache = snapshots->cache,
                                           .counts = &counts},
                                .base = base,
                                .next_pack = 2,
                                .bytes_left = cc_pack_cache_capacity(&snapshots->cache) / 2};
    struct cc_group group;
    int rc = 0;

    if (base->layer_count / 2 > CC_PACKS_MAX)
        return cc_err_set(err, CC_PROTOCOL, "the base has more than %u packs", CC_PACKS_MAX);
    cc_group_init(&group, 0);
    for (int i = 0; rc == 0 && i < CC_PAGE_FETCHES_AT_ONCE; i++)
        rc = cc_group_go(&group, "prefetch", take_packs, &download, err);
    int waited = cc_group_wait(&group, err);

    cc_pack_cache_trim(&snapshots->cache);
    vk_meter_count(snapshots->moved_bytes, "prefetched", counts.fetched_bytes);
    return waited != 0 ? waited : rc;
}

struct image_job {
    struct vk_snapshots *snapshots;
    const char *namespace; /* in the record's arena */
    struct vk_snapshot_record record;
};

static void free_image_job(void *arg) {
    struct image_job *job = arg;

    cc_arena_done(&job->record.arena);
    free(job);
}

CC_YIELDS static int await_image(void *arg, struct cc_err *err) {
    struct image_job *job = arg;
    int rc = vk_snapshots_image_for_clone(job->snapshots, job->namespace, &job->record, err);

    return rc != 0 ? rc
                   : vk_snapshots_fetch_mounts(job->snapshots, job->namespace, job->record.mounts, NULL, NULL,
                                               &job->record.arena, err);
}

/* The resume would pull it while the guest is stopped. A flight waits for it, so the pull outlasts the request. */
CC_YIELDS static int download_image(struct vk_snapshots *snapshots, const char *namespace, const char *vm_name,
                                    struct cc_manifest *base, struct cc_err *err) {
    struct cc_snapshot_config config;
    int rc = cc_snapshot_open_config(&snapshots->registry, vm_name, base, &base->arena, &config, err);

    if (rc != 0)
        return rc;
    vk_snapshots_note_loaded(snapshots, namespace, &base->annotations);
    struct image_job *job = CC_NEW(struct image_job);

    job->snapshots = snapshots;
    job->namespace = cc_arena_strdup(&job->record.arena, namespace);
    job->record.image = cc_arena_strdup(&job->record.arena, config.image);
    job->record.image_digest = cc_arena_strdup(&job->record.arena, config.image_digest);
    job->record.mounts = vk_mounts_of_config_text(config.engine, &job->record.arena);
    return cc_flights_do(snapshots->pulls, cc_arena_printf(&base->arena, "image of %s", vm_name), 0, await_image, job,
                         free_image_job, err);
}

/* --- who may ask for what ----------------------------------------------------------------------------------------- */

static int add_guest(void *fit, const json_t *pod, struct cc_err *err CC_UNUSED) {
    cc_fit_add_guest(fit, pod);
    return 0;
}

static void forget_guests(void *ctx) {
    struct cc_fit *fit = ctx;

    cc_fit_init(fit, fit->node);
}

struct move {
    const struct cc_kube *kube;
    const json_t *json;
    const struct cc_pod *pod; /* the same, decoded */
};

/* Refuses a guest that could not be scheduled to this node. Drafts and packs hold a tenant's memory, and anyone who can
 * edit a set can name any node as its target. */
CC_YIELDS static int check_may_come_here(const struct vk_snapshots *snapshots, const struct move *move,
                                         const struct cc_manifest *base, struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = snapshots->node_name};
    char *on_node cc_cleanup(cc_free_p) = cc_xasprintf("spec.nodeName=%s", ref.name);
    const struct cc_kube_selection guests = {.resource = &cc_pod_resource, .namespace = "", .field_selector = on_node};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_need need =
        cc_need_of_successor(move->json, cc_strmap_text(&base->annotations, CC_ANNOTATION_PLATFORM), &arena);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *node = NULL;
    struct cc_fit fit;

    if (cc_kube_get(move->kube, &ref, &json, err) != 0 || cc_node_decode(json, &node, err) != 0)
        return err->code;
    cc_fit_init(&fit, cc_node_of(node));
    int rc = cc_kube_list(move->kube, &guests, add_guest, forget_guests, &fit, NULL, err);
    unsigned obstacles = rc == 0 ? cc_fit_obstacles(&fit, &need) : 0;

    cc_object_unref(node);
    return obstacles ? cc_err_set(err, CC_DENIED, "this Node %s", cc_fit_describe(obstacles)) : rc;
}

/* The target of a drain is only a guess, so without a draft it caches no packs. The target of a move does. */
CC_YIELDS static int take_base(struct vk_snapshots *snapshots, const struct move *move, const char *vm_name,
                               const struct cc_manifest *base, struct cc_err *err) {
    int rc = check_may_come_here(snapshots, move, base, err);

    if (rc != 0)
        return rc;
    rc = vk_drafts_are_supported(snapshots) ? vk_draft_create(snapshots, move->pod, base, err)
                                            : cc_err_set(err, CC_UNSUPPORTED, "this host's runtime has no drafts");
    if (rc == 0 || rc == CC_CANCELED || rc == CC_TIMEOUT || cc_pod_is_drained(move->pod))
        return rc;
    if (rc != CC_UNSUPPORTED)
        cc_log_warn("no draft is kept, only packs are cached", CC_KV("vm", vm_name), CC_KV("error", err->msg));
    *err = (struct cc_err){0};
    return download_base(snapshots, vm_name, base, err);
}

CC_YIELDS static int fetch_for(struct vk_snapshots *snapshots, const struct move *move, struct cc_err *err) {
    const char *vm_name = cc_pod_annotation(move->pod, CC_KEY_VM_NAME), *namespace = move->pod->base.meta.namespace;
    struct cc_base_tag base cc_cleanup(cc_base_tag_done) = {0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    char digest[CC_DIGEST_BYTES];
    int rc = vk_gate_enter(&snapshots->prefetch_gate, namespace, err);

    if (rc != 0)
        return rc;
    if (cc_repository_is_valid(vm_name))
        rc = cc_base_tag_read(&snapshots->registry, vm_name, CC_TAG_BASE, &base, err);
    if (rc == 0)
        rc = cc_base_tag_take_snapshot(&base, &manifest, digest, err);
    if (rc == 0)
        rc = manifest && vk_manifest_belongs_to(manifest, move->pod)
                 ? take_base(snapshots, move, vm_name, manifest, err)
                 : cc_err_set(err, CC_DENIED, "the pod's VM has no base of its own");
    vk_gate_leave(&snapshots->prefetch_gate, namespace);
    return rc != 0 ? rc : download_image(snapshots, namespace, vm_name, manifest, err);
}

int vk_prefetch_serve(struct vk_snapshots *snapshots, const struct cc_kube *kube,
                      const struct vk_prefetch_request *request, struct cc_err *err) {
    const struct cc_kube_ref ref = {&cc_pod_resource, request->namespace, request->pod, NULL};
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *pod = NULL;

    if (!cc_name_is_dns1123_subdomain(request->namespace) || !cc_name_is_dns1123_subdomain(request->pod) ||
        request->timeout_ms <= 0 || request->timeout_ms > VK_PREFETCH_MS_MAX)
        return cc_err_set(err, CC_INVALID, "namespace and pod must be names, and timeout-ms at most an hour");
    if (!snapshots->has_registry)
        return cc_err_set(err, CC_UNSUPPORTED, "no registry is configured");
    CC_DEADLINE_MS(request->timeout_ms);
    int rc = cc_kube_get(kube, &ref, &response, err);

    if (rc == 0)
        rc = cc_pod_decode(response, &pod, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    const char *target = pod ? cc_pod_destination(cc_pod_of(pod)) : NULL;

    rc = target && cc_text_equal(target, snapshots->node_name)
             ? fetch_for(snapshots, &(struct move){kube, response, cc_pod_of(pod)}, err)
             : cc_err_set(err, CC_DENIED, "no such pod moves to this node");
    cc_object_unref(pod);
    return rc;
}
