#include "images/images.h"

#include <string.h>

#include "aio/flights.h"
#include "api/mounts.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "images/access.h"
#include "images/build.h"
#include "images/space.h"
#include "obs/log.h"
#include "oci/plain_http.h"
#include "snapshots/gate.h"

/* A push waits so long for a lost image, with its guest stopped. After that, one of its retries finds the result. */
#define REPAIR_WAIT_MS 10000
#define MARK_DIGITS 32

struct vk_images {
    struct vk_images_options options;
    struct vk_image_cache cache;
    struct vk_image_space space;
    struct cc_flights *boots;   /* which end when no pod waits */
    struct cc_flights *flights; /* for snapshots, whose retries find the result */
    struct vk_gate preparations, merges, fetches;
    json_t *building; /* its keys are the pinned names of the sources that are being prepared */
    struct cc_event build_ended;
    json_t *split; /* its keys are REPOSITORY:TAG of the images whose last check has found them in parts */
    struct vk_image_task *tasks;
};

/* What the host's earlier result for a name is worth. */
enum standing {
    UNUSABLE, /* there is none, or the pull is forced */
    CURRENT,
    OUTDATED, /* the boot layer has changed; the result serves if the new preparation fails */
    MOVED,    /* the tag has moved; the result serves only if the source is unreadable */
};

/* The argument of a flight. */
struct job {
    struct cc_arena arena;
    struct vk_images *images;
    const char *namespace, *image, *prepared;
    struct vk_image_access access; /* to the source */
    bool is_data;                  /* the source is prepared for a mount */
    enum standing standing;
    struct vk_disk disk; /* only its path and size */
};

static void free_job(void *arg) {
    struct job *job = arg;

    cc_arena_done(&job->arena);
    free(job);
}

CC_YIELDS static int share_job(struct cc_flights *flights, const char *key, cc_group_fn run, const struct job *request,
                               struct cc_err *err) {
    struct job *job = CC_NEW(struct job);

    job->images = request->images;
    job->namespace = cc_arena_strdup(&job->arena, request->namespace);
    job->image = cc_arena_strdup(&job->arena, request->image);
    job->prepared = cc_arena_strdup(&job->arena, request->prepared);
    job->access = request->access;
    job->access.name = cc_arena_strdup(&job->arena, request->access.name);
    job->access.key = cc_arena_strdup(&job->arena, request->access.key);
    job->access.namespace = cc_arena_strdup(&job->arena, request->access.namespace);
    job->access.remedy = cc_arena_strdup(&job->arena, request->access.remedy);
    job->is_data = request->is_data;
    job->standing = request->standing;
    job->disk =
        (struct vk_disk){.path = cc_arena_strdup(&job->arena, request->disk.path), .bytes = request->disk.bytes};
    return cc_flights_do(flights, key, VK_IMAGE_WORK_MS, run, job, free_job, err);
}

static const char *cached(struct job *job, enum vk_image_table table, const char *key) {
    return vk_image_cache_get(&job->images->cache, table, key, &job->arena);
}

static int parse_prepared(const char *name, struct vk_prepared *ret, struct cc_err *err) {
    return vk_prepared_parse(name, ret) ? 0 : cc_err_set(err, CC_NOT_FOUND, "%s is not a prepared image", name);
}

/* --- images that are prepared already ----------------------------------------------------------------------------- */

CC_YIELDS static int run_fetch(void *arg, struct cc_err *err) {
    struct job *job = arg;
    struct vk_images *images = job->images;
    const struct vk_runtime *runtime = &images->options.runtime;
    struct vk_prepared image;
    bool is_present = false;
    int rc = parse_prepared(job->prepared, &image, err);

    if (rc != 0)
        return rc;
    vk_image_space_note(&images->space, job->prepared);
    rc = runtime->ops->image_present(runtime->ctx, job->prepared, &is_present, err);
    if (rc != 0 || is_present)
        return rc;
    struct vk_image_task task cc_cleanup(vk_image_task_end) = {.image = job->prepared, .stage = VK_IMAGE_QUEUED};

    vk_image_task_begin(&images->tasks, &task);
    rc = vk_gate_enter(&images->fetches, job->namespace, err);
    if (rc != 0)
        return rc;
    rc = vk_image_space_reserve(&images->space, err);
    if (rc == 0)
        rc = vk_image_fetch(&images->options, &image, &task, err);
    vk_gate_leave(&images->fetches, job->namespace);
    if (rc == 0)
        cc_log_info("prepared image fetched", CC_KV("image", job->prepared));
    return rc;
}

CC_YIELDS static int fetch(void *ctx, const char *namespace, const char *prepared, struct cc_err *err) {
    struct vk_images *images = ctx;

    return share_job(images->flights, prepared, run_fetch,
                     &(struct job){.images = images, .namespace = namespace, .prepared = prepared}, err);
}

CC_YIELDS static int confirm_stored(const struct vk_images *images, const struct vk_prepared *image,
                                    struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *stored = cc_arena_printf(&arena, VK_PREPARED_REPOSITORY ":%s", vk_prepared_tag(image, &arena));
    bool has_parts = false;
    int rc = vk_image_store_confirm(images->options.sources.own, image, &has_parts, err);

    if (rc == 0 && has_parts)
        json_object_set_new(images->split, stored, json_true());
    else if (rc == 0)
        json_object_del(images->split, stored);
    return rc;
}

static bool is_split(void *images, const char *stored) {
    return json_object_get(((struct vk_images *)images)->split, stored) != NULL;
}

CC_YIELDS static int check_durable(const struct vk_images *images, const char *prepared, struct cc_err *err) {
    struct vk_prepared image;
    int rc = parse_prepared(prepared, &image, err);

    return rc == 0 && images->options.sources.own ? confirm_stored(images, &image, err) : rc;
}

/* 0 if a guest may boot from this result. */
CC_YIELDS static int reuse(struct job *job, const char *result, struct cc_err *err) {
    if (cc_text_equal(result, VK_IMAGE_UNCHANGED))
        return 0;
    struct vk_image_task task cc_cleanup(vk_image_task_end) = {
        .image = job->image, .prepared = result, .stage = VK_IMAGE_REUSING};

    vk_image_task_begin(&job->images->tasks, &task);
    int rc = check_durable(job->images, result, err);

    return rc != 0 ? rc : fetch(job->images, job->namespace, result, err);
}

/* --- preparation -------------------------------------------------------------------------------------------------- */

/* A data image has no boot layer, so its result outlasts an upgrade. */
static const char *addition_of(const struct job *job) {
    return job->is_data ? "data" : job->images->options.merger.boot_digest;
}

static const char *tag_of(struct job *job, const struct vk_image_source *source) {
    const char *audience = source->access->is_given
                               ? cc_arena_printf(&job->arena, "%s/%s", source->ref.host, source->ref.repository)
                               : "public";

    return vk_image_source_tag(source->digest, addition_of(job), audience, &job->arena);
}

/* What this host or another has made of the source. */
CC_YIELDS static int find_result(struct job *job, const char *tag, const char **ret, struct cc_err *err) {
    const struct cc_registry *registry = job->images->options.sources.own;
    const char *rejection = cached(job, VK_IMAGE_REJECTS, tag);

    if (rejection)
        return cc_err_set(err, CC_INVALID, "%s", rejection);
    *ret = cached(job, VK_IMAGE_RESULTS, tag);
    int rc = *ret ? reuse(job, *ret, err) : cc_err_set(err, CC_NOT_FOUND, "this host has not prepared it");

    if (rc != CC_NOT_FOUND || !registry)
        return rc;
    rc = vk_image_store_find(registry, tag, &job->arena, ret, err);
    return rc != 0 ? rc : reuse(job, *ret, err);
}

CC_YIELDS static int build(struct job *job, const struct vk_image_source *source, struct vk_image_task *task,
                           const char **ret, struct cc_err *err) {
    struct vk_images *images = job->images;
    const char *tag = tag_of(job, source);
    const struct vk_image_order order = {source, job->is_data, &images->merges, job->namespace, task};
    bool is_rejected = false;
    struct cc_err why;
    int rc = find_result(job, tag, ret, err); /* it may have been prepared while this job waited */

    if (rc != CC_NOT_FOUND)
        return rc;
    cc_log_info("preparing image", CC_KV("image", source->pinned));
    rc = vk_image_space_reserve(&images->space, err);
    if (rc == 0)
        rc = vk_image_build(&images->space, &order, &job->arena, ret, &is_rejected, err);
    images->space.has_garbage |= rc == CC_CANCELED;
    if (is_rejected)
        vk_image_cache_set(&images->cache, VK_IMAGE_REJECTS, tag, err->msg);
    if (rc != 0)
        return rc;
    if (vk_prepared_parse(*ret, NULL))
        vk_image_space_note(&images->space, *ret);
    if (images->options.sources.own && vk_image_store_record(images->options.sources.own, tag, *ret, &why) != 0)
        cc_log_warn("result not recorded, other hosts prepare the image again", CC_KV("image", source->pinned),
                    CC_KV("error", why.msg));
    cc_log_info("image prepared", CC_KV("image", source->pinned), CC_KV("result", *ret));
    return 0;
}

/* By name and not by digest alone: a slow registry that serves a copy of a manifest must not delay the original. */
CC_YIELDS static int build_once(struct job *job, const struct vk_image_source *source, struct vk_image_task *task,
                                const char **ret, struct cc_err *err) {
    struct vk_images *images = job->images;

    while (json_object_get(images->building, source->pinned)) {
        cc_event_clear(&images->build_ended);
        if (cc_event_wait(&images->build_ended, err) != 0)
            return err->code;
    }
    json_object_set_new(images->building, source->pinned, json_true());
    int rc = build(job, source, task, ret, err);

    json_object_del(images->building, source->pinned);
    cc_event_set(&images->build_ended);
    return rc;
}

CC_YIELDS static int prepare(struct job *job, const struct vk_image_source *source, const char **ret,
                             struct cc_err *err) {
    struct vk_images *images = job->images;
    const char *tag = tag_of(job, source);
    int rc = find_result(job, tag, ret, err);

    if (rc == CC_NOT_FOUND) {
        /* A resume waits under the name of the image that it has lost. */
        struct vk_image_task task cc_cleanup(vk_image_task_end) = {.image = cc_text_or(job->prepared, job->image),
                                                                   .stage = VK_IMAGE_QUEUED};

        vk_image_task_begin(&images->tasks, &task);
        if (vk_gate_enter(&images->preparations, job->namespace, err) != 0)
            return cc_err_wrap(err, "wait for the preparation of other images");
        rc = build_once(job, source, &task, ret, err);
        vk_gate_leave(&images->preparations, job->namespace);
    }
    if (rc == 0)
        vk_image_cache_set(&images->cache, VK_IMAGE_RESULTS, tag, *ret);
    if (rc == 0 && vk_prepared_parse(*ret, NULL))
        vk_image_cache_set(&images->cache, VK_IMAGE_ORIGINS, *ret, source->pinned);
    return rc;
}

/* --- loaded images (snapshots/loaded.h) --------------------------------------------------------------------------- */

static const char *mark_of(const char *prepared, const char *image, struct cc_arena *arena) {
    const char *both = cc_arena_printf(arena, "%s %s", prepared, image);
    char hash[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(both, strlen(both), hash);
    return cc_arena_strndup(arena, hash, MARK_DIGITS);
}

static const char *key_of_mark(const char *namespace, const char *mark, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s %.*s", namespace, MARK_DIGITS, mark);
}

static const char *loaded_mark(void *ctx, const char *namespace, const char *prepared, const char *image,
                               struct cc_arena *arena) {
    struct vk_images *images = ctx;
    const char *mark = mark_of(cc_text_or(prepared, ""), cc_text_or(image, ""), arena);

    return vk_image_cache_get(&images->cache, VK_IMAGE_LOADED, key_of_mark(namespace, mark, arena), arena) ? mark
                                                                                                           : NULL;
}

CC_YIELDS static void note_loaded(void *ctx, const char *namespace, const char *marks) {
    struct vk_images *images = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (size_t i = 0; i < 1 + CC_MOUNTS_MAX && strspn(marks, "0123456789abcdef") == MARK_DIGITS; i++) {
        vk_image_cache_set(&images->cache, VK_IMAGE_LOADED, key_of_mark(namespace, marks, &arena), "loaded");
        marks += MARK_DIGITS + strspn(marks + MARK_DIGITS, " ");
    }
    vk_image_cache_save(&images->cache);
}

/* --- names -------------------------------------------------------------------------------------------------------- */

static const char *recipe_of(struct job *job) {
    return cc_arena_printf(&job->arena, "%d %s", CC_MERGE_VERSION, addition_of(job));
}

CC_YIELDS static int ask_source(struct job *job, struct cc_err *err) {
    struct vk_image_cache *cache = &job->images->cache;
    struct vk_image_source source cc_cleanup(vk_image_source_close) = {0};
    const char *result = NULL, *key = job->access.key;
    int rc = vk_image_source_open(&source, &job->images->options.sources, &job->access, err);

    if (rc == 0 && source.is_artifact && job->is_data)
        return cc_err_set(err, CC_UNSUPPORTED, "it is not a container image");
    if (rc == 0 && !source.is_artifact)
        rc = prepare(job, &source, &result, err);
    if (rc != 0)
        return rc;
    vk_image_cache_set(cache, VK_IMAGE_NAMES, key, vk_prepared_parse(result, NULL) ? result : source.pull_name);
    vk_image_cache_set(cache, VK_IMAGE_RECIPES, key, recipe_of(job));
    vk_image_cache_set(cache, VK_IMAGE_TARGETS, key, source.target);
    vk_image_cache_save(cache);
    return 0;
}

/* A boot follows `latest`, the tag of an image with its own kernel, and every tag of the snapshot registry. */
CC_YIELDS static enum standing check_tag(struct job *job, char ret_target[CC_DIGEST_BYTES]) {
    const char *known = cached(job, VK_IMAGE_NAMES, job->access.key);
    bool is_outdated = !cc_text_equal(cached(job, VK_IMAGE_RECIPES, job->access.key), recipe_of(job));
    struct cc_image_ref ref;
    struct cc_err why;

    if (!vk_prepared_parse(known, NULL) || cc_image_ref_parse(job->image, &job->arena, &ref, NULL) != 0)
        return UNUSABLE;
    if (strchr(ref.reference, ':') && !is_outdated)
        return CURRENT;
    if (!is_outdated && !job->access.is_own && (job->is_data || vk_image_is_plain(known)) &&
        !cc_text_equal(ref.reference, CC_TAG_LATEST))
        return CURRENT;
    CC_DEADLINE_MS(VK_IMAGE_TAG_CHECK_MS);
    int rc = vk_image_source_peek(&job->images->options.sources, &job->access, ret_target, &why);
    const char *target = cached(job, VK_IMAGE_TARGETS, job->access.key);

    if (rc != 0 && rc != CC_NOT_FOUND && rc != CC_CANCELED)
        cc_log_warn("tag not checked, the image boots from the earlier result", CC_KV("image", job->image),
                    CC_KV("error", why.msg));
    if (rc != 0)
        return CURRENT;
    if (target && !cc_text_equal(target, ret_target))
        return MOVED;
    return is_outdated || !target ? OUTDATED : CURRENT; /* 0.4.0 recorded no targets */
}

/* Leaves its result in VK_IMAGE_NAMES. */
CC_YIELDS static int run_resolve(void *arg, struct cc_err *err) {
    struct job *job = arg;
    const char *known = cached(job, VK_IMAGE_NAMES, job->access.key);

    /* The runtime's pull follows the tag, so the verdict on an unchanged image has to follow it too. */
    if (!vk_prepared_parse(known, NULL))
        return ask_source(job, err);
    int rc = job->standing == CURRENT ? reuse(job, known, err) : CC_NOT_FOUND;

    if (rc != CC_NOT_FOUND)
        return rc;
    rc = ask_source(job, err);
    bool may_serve = job->standing == OUTDATED || (job->standing == MOVED && rc == CC_UNSUPPORTED);

    if (rc != 0 && may_serve && reuse(job, known, &(struct cc_err){0}) == 0) {
        cc_log_warn("image not prepared again, it boots from the earlier result", CC_KV("image", job->image),
                    CC_KV("error", err->msg));
        return 0;
    }
    /* It is known to need preparation, so the runtime must not pull it. */
    if (rc == CC_UNSUPPORTED)
        rc = err->code = CC_UNAVAILABLE;
    return rc;
}

/* For a node that prepares nothing: only the snapshot registry is asked, whose cloud images the runtime cannot pull. */
CC_YIELDS static const char *name_for_runtime(const struct vk_images *images, const struct vk_image_access *access,
                                              struct cc_arena *arena) {
    struct vk_image_source source cc_cleanup(vk_image_source_close) = {0};

    if (access->is_own && vk_image_source_open(&source, &images->options.sources, access, &(struct cc_err){0}) == 0)
        return cc_arena_strdup(arena, source.pull_name);
    return access->name;
}

/* The runtime has one copy for each name, whoever has pulled it. */
static bool is_public_copy(const struct vk_images *images, const char *name) {
    return json_object_get(vk_image_cache_table(&images->cache, VK_IMAGE_PUBLIC), name) != NULL;
}

/* *ret is what VK_IMAGE_NAMES then has for the request, in the arena. It is set also after an error, and may be NULL.
 */
CC_YIELDS static int resolve_admitted(struct job *request, bool force, struct cc_arena *arena, const char **ret,
                                      struct cc_err *err) {
    struct vk_images *images = request->images;
    const char *key = request->access.key;
    char target[CC_DIGEST_BYTES] = "";

    request->standing = force ? UNUSABLE : check_tag(request, target);
    cc_arena_done(&request->arena);
    /* One flight for each namespace: a shared one could be waiting behind another namespace's images. */
    int rc = share_job(images->boots,
                       cc_arena_printf(arena, "%d %s %s %s", (int)request->standing, target, request->namespace, key),
                       run_resolve, request, err);

    *ret = vk_image_cache_get(&images->cache, VK_IMAGE_NAMES, key, arena);
    bool has_gained_host = !cc_text_equal(request->access.name, request->image);

    if (rc == 0 && has_gained_host && vk_prepared_parse(*ret, NULL))
        note_loaded(images, request->namespace, mark_of(*ret, request->image, arena));
    return rc == 0 && !*ret ? cc_err_set(err, CC_UNAVAILABLE, "too many images are being resolved at once") : rc;
}

CC_YIELDS static int resolve(void *ctx, const char *namespace, const char *image, bool force, struct cc_arena *arena,
                             struct vk_run_image *ret, struct cc_err *err) {
    struct vk_images *images = ctx;
    struct job request = {.images = images, .namespace = namespace, .image = image};
    const struct vk_image_access *access = &request.access;
    const char *known = NULL;
    int rc =
        vk_image_admit(&images->options.sources, &images->cache, namespace, image, force, arena, &request.access, err);

    *ret = (struct vk_run_image){.name = access->name,
                                 .remedy = access->is_given ? NULL : access->remedy,
                                 .is_given = access->is_given && !access->is_official};
    if (!images->options.merger.merge && (rc == 0 || rc == CC_INVALID)) {
        ret->name = name_for_runtime(images, access, arena);
        return 0;
    }
    if (rc != 0)
        return rc;
    rc = resolve_admitted(&request, force, arena, &known, err);
    ret->name = cc_text_or(known, access->name);
    ret->was_pulled = known && (ret->is_given || is_public_copy(images, known));
    return rc;
}

CC_YIELDS static int resolve_data(void *ctx, const char *namespace, const char *image, bool force,
                                  struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct vk_images *images = ctx;
    struct job request = {.images = images, .namespace = namespace, .image = image, .is_data = true};

    if (!images->options.merger.merge_data)
        return cc_err_set(err, CC_UNSUPPORTED, "this node prepares no images; install cocoon-image and the boot layer");
    int rc =
        vk_image_admit(&images->options.sources, &images->cache, namespace, image, force, arena, &request.access, err);

    if (rc != 0)
        return rc;
    request.access.key = cc_arena_printf(arena, "data %s", request.access.key);
    return resolve_admitted(&request, force, arena, ret, err);
}

/* --- lost images -------------------------------------------------------------------------------------------------- */

/* Its bytes name a prepared image, so no other result is ever used in its place. */
CC_YIELDS static int prepare_same(struct job *job, const struct vk_image_access *access, struct cc_err *err) {
    struct vk_image_source source cc_cleanup(vk_image_source_close) = {0};
    const char *result = NULL;
    int rc = vk_image_source_open(&source, &job->images->options.sources, access, err);

    if (rc == 0 && !source.is_artifact)
        rc = prepare(job, &source, &result, err);
    if (rc == 0 && !cc_text_equal(result, job->prepared))
        return cc_err_set(err, CC_CONFLICT, "the source%s has changed", job->is_data ? "" : " or the boot layer");
    return rc != 0 ? rc : check_durable(job->images, job->prepared, err);
}

/* A guest keeps its image when its namespace loses the right to it. But a pod's word is no proof of that image, so only
 * an origin that this host has recorded is exempt. If that is gone, the name may lead to the same files again. */
CC_YIELDS static int run_repair(void *arg, struct cc_err *err) {
    struct job *job = arg;
    struct vk_images *images = job->images;
    struct vk_image_access access = {.name = cached(job, VK_IMAGE_ORIGINS, job->prepared), .is_given = true};
    int rc = access.name ? prepare_same(job, &access, err) : CC_NOT_FOUND;

    if (rc == 0 || rc == CC_CANCELED || !*job->image)
        return rc;
    rc = vk_image_admit(&images->options.sources, &images->cache, job->namespace, job->image, false, &job->arena,
                        &access, err);
    if (rc == 0 && !access.is_own && loaded_mark(images, job->namespace, job->prepared, job->image, &job->arena))
        return cc_err_set(err, CC_NOT_FOUND, "Docker Hub is not asked for the name of a loaded image");
    return rc != 0 ? rc : prepare_same(job, &access, err);
}

CC_YIELDS static int repair(struct vk_images *images, const char *namespace, const char *prepared, const char *image,
                            struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct vk_merger *merger = &images->options.merger;
    struct vk_prepared lost;

    if (parse_prepared(prepared, &lost, err) != 0)
        return err->code;
    if (!(lost.is_data ? merger->merge_data != NULL : merger->merge != NULL) ||
        !(*image || vk_image_cache_get(&images->cache, VK_IMAGE_ORIGINS, prepared, &arena)))
        return cc_err_set(err, CC_NOT_FOUND, "this host lacks its source or a boot layer");
    return share_job(
        images->flights, cc_arena_printf(&arena, "repair %s %s %s", namespace, prepared, image), run_repair,
        &(struct job){
            .images = images, .namespace = namespace, .image = image, .prepared = prepared, .is_data = lost.is_data},
        err);
}

/* *err has the loss, and gets the remedy and the cause. */
static int explain_loss(enum cc_code code, const char *image, const char *cause, struct cc_err *err) {
    const struct cc_err loss = *err;

    return cc_err_set(err, code, "%s%s%.100s%s (preparing it again: %s)", loss.msg,
                      *image ? ", or load the same files as " : "", image, *image ? " again" : "", cause);
}

CC_YIELDS static int prepare_again(void *ctx, const char *namespace, const char *prepared, const char *image,
                                   struct cc_err *err) {
    struct cc_err why = {0};
    int rc = repair(ctx, namespace, prepared, image, &why);

    return rc == 0 ? 0 : explain_loss(rc == CC_CANCELED ? rc : err->code, image, why.msg, err);
}

CC_YIELDS static int confirm(void *ctx, const char *namespace, const char *prepared, const char *image,
                             struct cc_err *err) {
    struct vk_images *images = ctx;
    int rc = check_durable(images, prepared, err);

    if (rc != CC_NOT_FOUND)
        return rc;
    struct cc_err why = {0};
    CC_DEADLINE_MS(REPAIR_WAIT_MS);

    rc = repair(images, namespace, prepared, image, &why);
    if (rc == 0)
        return 0;
    explain_loss(rc == CC_CANCELED ? rc : CC_UNAVAILABLE, image, rc == CC_TIMEOUT ? "in progress" : why.msg, err);
    return cc_err_wrap(err, "no other host could resume the guest");
}

/* --- disks -------------------------------------------------------------------------------------------------------- */

CC_YIELDS static int put_disk(const struct vk_images *images, const struct vk_prepared *image,
                              const struct vk_disk *disk, struct cc_err *err) {
    int rc = vk_image_store_put_disk(images->options.sources.own, image, &images->options.disks, disk, err);

    return rc != 0 ? rc : confirm_stored(images, image, err);
}

CC_YIELDS static int run_store_disk(void *arg, struct cc_err *err) {
    struct job *job = arg;
    struct vk_prepared disk;

    if (parse_prepared(job->prepared, &disk, err) != 0)
        return err->code;
    disk.built_from = job->image;
    int rc = confirm_stored(job->images, &disk, err);

    if (rc == CC_NOT_FOUND && !cc_text_is_empty(job->disk.path))
        rc = put_disk(job->images, &disk, &job->disk, err);
    if (rc != 0)
        return rc;
    vk_image_cache_set(&job->images->cache, VK_IMAGE_DISKS, job->image, job->prepared);
    vk_image_cache_save(&job->images->cache);
    return 0;
}

CC_YIELDS static int store_disk(void *ctx, const char *name, const char *prepared, const struct vk_disk *disk,
                                struct cc_err *err) {
    struct vk_images *images = ctx;
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("store %s", name);
    int rc = share_job(images->flights, key, run_store_disk,
                       &(struct job){.images = images, .image = prepared, .prepared = name, .disk = *disk}, err);

    if (rc == CC_NOT_FOUND)
        err->code = CC_UNAVAILABLE;
    return rc == 0 ? 0 : cc_err_wrap(err, "store the disk of the guest's image");
}

CC_YIELDS static int run_confirm_data(void *arg, struct cc_err *err) {
    struct job *job = arg;
    const struct vk_images_options *options = &job->images->options;
    struct vk_prepared image;
    struct vk_disk disk;

    if (parse_prepared(job->prepared, &image, err) != 0)
        return err->code;
    int rc = check_durable(job->images, job->prepared, err);

    if (rc != CC_NOT_FOUND ||
        options->disks.find(options->disks.ctx, job->prepared, &job->arena, &disk, &(struct cc_err){0}) != 0)
        return rc;
    return put_disk(job->images, &image, &disk, err);
}

CC_YIELDS static int confirm_data(void *ctx, const char *prepared, struct cc_err *err) {
    struct vk_images *images = ctx;
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("store %s", prepared);
    int rc =
        share_job(images->flights, key, run_confirm_data, &(struct job){.images = images, .prepared = prepared}, err);

    if (rc != CC_NOT_FOUND)
        return rc;
    err->code = CC_UNAVAILABLE;
    return cc_err_wrap(err, "no other host could resume the guest");
}

/* --- the port ----------------------------------------------------------------------------------------------------- */

CC_YIELDS static int pull(void *ctx, const struct vk_image_pull *request, struct cc_err *err) {
    struct vk_images *images = ctx;
    struct vk_image_task task cc_cleanup(vk_image_task_end) = {.image = request->name, .stage = VK_IMAGE_PULLING};

    vk_image_task_begin(&images->tasks, &task);
    struct vk_image_pull limited = *request;

    limited.is_forced |= request->is_anonymous && !is_public_copy(images, request->name);
    if (!request->is_anonymous) {
        vk_image_cache_remove(&images->cache, VK_IMAGE_PUBLIC, request->name);
        vk_image_cache_save(&images->cache);
    }
    int rc = vk_image_space_pull(&images->space, &limited, err);

    if (rc == 0 && request->is_anonymous) {
        vk_image_cache_set(&images->cache, VK_IMAGE_PUBLIC, request->name, "public");
        vk_image_cache_save(&images->cache);
    }
    return rc;
}

static bool needs_tls_guard(void *ctx, const char *name) {
    const struct vk_image_sources *sources = &((struct vk_images *)ctx)->options.sources;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_image_ref ref;

    /* The runtime may accept a name that we do not. */
    if (cc_image_ref_parse(name, &arena, &ref, NULL) != 0)
        return true;
    return cc_registry_invites_fallback(ref.host) &&
           !cc_image_host_is_plain(&sources->grants, sources->own ? &sources->own_base : NULL, ref.host);
}

static const char *progress(void *images, const char *image, struct cc_arena *arena) {
    return vk_image_progress(((struct vk_images *)images)->tasks, image, arena);
}

CC_YIELDS static void keep(void *images, const char *name) {
    vk_image_space_keep(&((struct vk_images *)images)->space, name);
}

CC_YIELDS static int remove_unused(void *images, bool *has_garbage, struct cc_err *err) {
    struct vk_image_space *space = &((struct vk_images *)images)->space;
    int rc = vk_image_space_collect(space, err);

    *has_garbage |= space->has_garbage;
    space->has_garbage = false;
    return rc;
}

struct vk_images *vk_images_new(struct cc_loop *loop, const struct vk_images_options *options) {
    struct vk_images *images = CC_NEW(struct vk_images);

    images->options = *options;
    images->flights = cc_flights_new(loop);
    images->boots = cc_flights_new_cancelling(loop, VK_IMAGE_UNWANTED_MS);
    images->building = json_object();
    images->split = json_object();
    vk_image_cache_init(&images->cache, options->journal);
    vk_image_space_init(&images->space, &images->options, &images->cache);
    vk_gate_init_capped(&images->preparations, VK_PREPARATIONS_AT_ONCE, VK_PREPARATIONS_PER_NAMESPACE);
    vk_gate_init_capped(&images->merges, VK_MERGES_AT_ONCE, VK_MERGES_PER_NAMESPACE);
    vk_gate_init(&images->fetches, VK_IMAGE_FETCHES_AT_ONCE);
    return images;
}

void vk_images_free(struct vk_images *images) {
    if (!images)
        return;
    cc_flights_free(images->boots);
    cc_flights_free(images->flights);
    vk_image_space_done(&images->space);
    vk_image_cache_done(&images->cache);
    json_decref(images->building);
    json_decref(images->split);
    free(images);
}

struct vk_image_preparer vk_images_port(struct vk_images *images) {
    return (struct vk_image_preparer){.resolve = resolve,
                                      .resolve_data = resolve_data,
                                      .confirm_data = confirm_data,
                                      .fetch = fetch,
                                      .prepare_again = prepare_again,
                                      .confirm = confirm,
                                      .loaded_mark = loaded_mark,
                                      .note_loaded = note_loaded,
                                      .store_disk = store_disk,
                                      .is_split = is_split,
                                      .pull = pull,
                                      .needs_tls_guard = needs_tls_guard,
                                      .keep = keep,
                                      .remove_unused = remove_unused,
                                      .progress = progress,
                                      .ctx = images,
                                      .disks = images->options.disks};
}
