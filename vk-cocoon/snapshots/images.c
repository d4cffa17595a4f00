/* Images that bring-up needs.
 *
 * For mode `run`, and for the base image of a snapshot, the node takes these steps:
 * 1. An empty reference needs nothing.
 * 2. A URL, or any reference on a node without a registry, goes to `cocoon image pull [--force] <ref>`.
 * 3. Otherwise it splits the reference at the first colon, and GETs the manifest. After any failure it continues as
 *    in 2, which is deliberately the only lenient step.
 * 4. A cloud image gets the local name `<repo>:<tag>`. It is imported, unless the host has it and the pull is not
 *    forced. A failed inspect is an error.
 * 5. A snapshot is an error: `use mode=clone instead of mode=run`.
 * 6. Anything else is pulled as in 2.
 *
 * A snapshot's base image is skipped if it is a URL, or if its digest is in the local store. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "oci/image_reads.h"
#include "oci/reference.h"
#include "obs/log.h"
#include "runtime/image_name.h"
#include "snapshots/snapshots_internal.h"

/* Names of images that were made available, for the callers that shared a flight. Beyond this many they are forgotten
 * and resolved again. */
#define BOOT_NAMES_MAX 1024

/* A name changes only when an artifact of another kind was pushed under the same ref: the arena hardly grows. */
static void remember_boot_name(struct vk_snapshots *snapshots, const char *key, const char *name) {
    if (cc_text_equal(cc_strmap_get(&snapshots->boot_names, key), name))
        return;
    if (snapshots->boot_names.count >= BOOT_NAMES_MAX) {
        cc_arena_done(&snapshots->boot_arena);
        snapshots->boot_names = (struct cc_strmap){0};
    }
    cc_strmap_set(&snapshots->boot_names, &snapshots->boot_arena, key, name);
}

static bool is_url(const char *image) {
    return cc_text_starts_with(image, "http://") || cc_text_starts_with(image, "https://");
}

struct arrival {
    struct vk_snapshots *snapshots;
    const char *name;
    unsigned flags;
    const char *repository;
    const struct cc_manifest *cloud_image; /* in that repository; NULL = the runtime pulls the name */
};

CC_YIELDS static int transfer(void *arg, struct cc_err *err) {
    const struct arrival *image = arg;
    const struct vk_runtime *runtime = &image->snapshots->runtime;

    if (!image->cloud_image)
        return runtime->ops->image_pull(runtime->ctx, image->name, image->flags, err);
    struct vk_import import = {.runtime = runtime, .name = image->name, .is_image = true};
    struct cc_writer sink = vk_import_sink(&import);
    int rc = cc_cloud_image_pull(&image->snapshots->registry, image->repository, image->cloud_image, &sink, err);

    return vk_import_end(&import, rc, err);
}

CC_YIELDS static int bring(struct arrival image, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(image.snapshots);
    const struct vk_image_pull pull = {image.name, image.flags & VK_PULL_FORCED, image.flags & VK_PULL_ANONYMOUS,
                                       transfer, &image};

    return preparer ? preparer->pull(preparer->ctx, &pull, err) : transfer(&image, err);
}

/* --- run images --------------------------------------------------------------------------------------------------- */

struct ensure {
    struct vk_snapshots *snapshots;
    char *key, *image;
    unsigned flags;
};

static void free_ensure(void *arg) {
    struct ensure *ensure = arg;

    free(ensure->key);
    free(ensure->image);
    free(ensure);
}

static bool needs_tls_guard(const struct vk_snapshots *snapshots, const char *image) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(snapshots);

    return preparer && preparer->needs_tls_guard && !is_url(image) && preparer->needs_tls_guard(preparer->ctx, image);
}

static int pull_image(const struct ensure *ensure, struct cc_err *err) {
    unsigned flags = ensure->flags | (needs_tls_guard(ensure->snapshots, ensure->image) ? VK_PULL_TLS_ONLY : 0U);
    int rc = bring((struct arrival){ensure->snapshots, ensure->image, .flags = flags}, err);

    if (rc == 0)
        remember_boot_name(ensure->snapshots, ensure->key, ensure->image);
    return rc;
}

static int ensure_cloud_image(const struct ensure *ensure, const char *repository, const char *tag,
                              const struct cc_manifest *manifest, struct cc_err *err) {
    const struct vk_runtime *runtime = &ensure->snapshots->runtime;
    char *local cc_cleanup(cc_free_p) = cc_xasprintf("%s:%s", repository, tag);
    bool present = false;
    int rc = 0;

    if (!(ensure->flags & VK_PULL_FORCED))
        rc = runtime->ops->image_present(runtime->ctx, local, &present, err);
    if (rc == 0 && !present)
        rc = bring((struct arrival){ensure->snapshots, local, ensure->flags, repository, manifest}, err);
    if (rc == 0)
        remember_boot_name(ensure->snapshots, ensure->key, local);
    return rc;
}

/* The manifest that the configured registry has under the ref; NULL when the ref is none of its, or the registry cannot
 * say: this path fails open to cocoon's own pull. CANCELED alone is an error. */
static int peek(const struct ensure *ensure, const char *repository, const char *tag, struct cc_manifest **ret,
                struct cc_err *err) {
    const struct cc_registry registry = cc_registry_for_images(&ensure->snapshots->registry);
    struct cc_manifest_bytes bytes;
    struct cc_err why;

    *ret = NULL;
    if (!cc_repository_is_valid(repository) || !cc_tag_is_valid(tag))
        return 0;
    int rc = registry.ops->get_manifest(registry.ctx, repository, tag, &bytes, &why);
    if (rc == 0) {
        rc = cc_manifest_parse(bytes.body.data, bytes.body.len, ret, &why);
        cc_manifest_bytes_done(&bytes);
    }
    if (rc == CC_CANCELED) {
        if (err)
            *err = why;
        return rc;
    }
    if (rc != 0)
        cc_log_info("the registry has no usable manifest of the image, cocoon pulls it", CC_KV("image", ensure->image),
                    CC_KV("error", why.msg));
    return 0;
}

static int run_ensure(void *arg, struct cc_err *err) {
    const struct ensure *ensure = arg;
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *repository, *tag;

    if (!ensure->snapshots->has_registry || is_url(ensure->image) || (ensure->flags & VK_PULL_ANONYMOUS))
        return pull_image(ensure, err);
    cc_ref_split(ensure->image, &arena, &repository, &tag);
    int rc = peek(ensure, repository, tag, &manifest, err);
    if (rc != 0)
        return rc;

    enum cc_artifact_kind kind = manifest ? cc_manifest_kind(manifest) : CC_ARTIFACT_UNKNOWN;
    if (kind == CC_ARTIFACT_SNAPSHOT)
        return cc_err_set(err, CC_INVALID, "image %s is a snapshot artifact; use mode=clone instead of mode=run",
                          ensure->image);
    if (kind == CC_ARTIFACT_CLOUD_IMAGE)
        return ensure_cloud_image(ensure, repository, tag, manifest, err);
    return pull_image(ensure, err);
}

int vk_snapshots_ensure_run_image(struct vk_snapshots *snapshots, const char *image, unsigned flags,
                                  struct cc_arena *arena, const char **ret, struct cc_err *err) {
    if (cc_text_is_empty(image)) {
        *ret = "";
        return 0;
    }
    const char *key = cc_arena_printf(arena, "%u %s", flags, image);
    struct ensure *ensure = CC_NEW(struct ensure);
    *ensure = (struct ensure){
        .snapshots = snapshots,
        .key = cc_xstrdup(key),
        .image = cc_xstrdup(image),
        .flags = flags,
    };
    int rc = cc_flights_do(snapshots->images, key, VK_FLIGHT_MS, run_ensure, ensure, free_ensure, err);
    if (rc != 0)
        return cc_err_wrap(err, "ensure image %s", image), rc;
    *ret = cc_arena_strdup(arena, cc_text_or(cc_strmap_get(&snapshots->boot_names, key), image));
    return 0;
}

int vk_snapshots_ensure_base_image(struct vk_snapshots *snapshots, const struct vk_snapshot_record *record,
                                   struct cc_err *err) {
    const struct vk_runtime *runtime = &snapshots->runtime;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name;
    bool present = false;
    int rc = 0;

    /* cocoon's own --pull handles http(s) bases. */
    if (cc_text_is_empty(record->image) ||
        (is_url(record->image) && vk_runtime_require(runtime, VK_FEATURE_CLONE_PULL, NULL) == 0))
        return 0;
    if (!cc_text_is_empty(record->image_digest))
        rc = runtime->ops->image_present(runtime->ctx, record->image_digest, &present, err);
    if (rc == 0 && !present)
        rc = vk_snapshots_ensure_run_image(snapshots, record->image, 0, &arena, &name, err);
    /* A stored guest may have come from a registry without TLS, which gets no login. */
    if (rc == CC_IO && needs_tls_guard(snapshots, record->image) &&
        bring((struct arrival){snapshots, record->image, .flags = VK_PULL_ANONYMOUS}, &(struct cc_err){0}) == 0)
        rc = 0;
    return rc == 0 ? 0 : (cc_err_wrap(err, "ensure snapshot base image %s", record->image), rc);
}

/* --- prepared images ---------------------------------------------------------------------------------------------- */

void vk_snapshots_set_preparer(struct vk_snapshots *snapshots, struct vk_image_preparer preparer) {
    snapshots->preparer = preparer;
}

const struct vk_image_preparer *vk_snapshots_preparer(const struct vk_snapshots *snapshots) {
    return snapshots->preparer.ctx ? &snapshots->preparer : NULL;
}

/* The runtime may have a login or a CA that we lack. Its error can quote any server's response, so only the log gets
 * that, and err keeps our cause. */
CC_YIELDS static int pull_unreadable(struct vk_snapshots *snapshots, const struct vk_run_image *found, unsigned flags,
                                     struct cc_arena *arena, const char **ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &snapshots->runtime;
    const char *image = found->name;
    struct cc_err why;
    bool present = false;

    *ret = image;
    if (found->was_pulled && !(flags & VK_PULL_FORCED) &&
        runtime->ops->image_present(runtime->ctx, image, &present, NULL) == 0 && present)
        return 0;
    int rc = vk_snapshots_ensure_run_image(snapshots, image, flags, arena, ret, &why);

    if (rc == 0) {
        cc_log_warn("image not readable by vk-cocoon, it boots without preparation", CC_KV("image", image),
                    CC_KV("error", err->msg));
        return 0;
    }
    cc_log_info("image not readable by cocoon either", CC_KV("image", image), CC_KV("error", why.msg));
    err->code = rc;
    return rc;
}

static int add_remedy(const char *remedy, struct cc_err *err) {
    const struct cc_err why = *err;

    return cc_err_set(err, why.code, "%.260s; if it is private, %s", why.msg, remedy);
}

int vk_snapshots_image_for_run(struct vk_snapshots *snapshots, const char *namespace, const char *image, bool force,
                               struct cc_arena *arena, const char **ret, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(snapshots);
    struct vk_run_image found = {.name = image, .is_given = true};
    int rc = 0;

    if (preparer && !cc_text_is_empty(image) && !is_url(image))
        rc = preparer->resolve(preparer->ctx, namespace, image, force, arena, &found, err);
    unsigned flags = (force ? VK_PULL_FORCED : 0U) | (found.is_given ? 0U : VK_PULL_ANONYMOUS);
    const char *name = found.name;

    if (rc == 0 && !vk_prepared_parse(name, NULL)) {
        rc = vk_snapshots_ensure_run_image(snapshots, name, flags, arena, ret, err);
        return rc == CC_IO && found.remedy ? add_remedy(found.remedy, err) : rc;
    }
    if (rc == CC_UNSUPPORTED)
        rc = pull_unreadable(snapshots, &found, flags, arena, &name, err);
    if (rc != 0)
        return cc_err_wrap(err, "ensure image %.100s", image);
    *ret = name;
    return 0;
}

int vk_snapshots_image_for_clone(struct vk_snapshots *snapshots, const char *namespace,
                                 const struct vk_snapshot_record *record, struct cc_err *err) {
    const struct vk_image_preparer *preparer = vk_snapshots_preparer(snapshots);

    if (preparer && vk_prepared_parse(record->image, NULL))
        return preparer->fetch(preparer->ctx, namespace, record->image, err);
    int rc = vk_snapshots_ensure_base_image(snapshots, record, err);

    if (preparer)
        preparer->keep(preparer->ctx, record->image);
    return rc;
}
