/* A prepared image is in use while a pod or a snapshot's manifest names it. Each of its names ends with the
 * digits of its digest, so those are what is compared. */
#include "aio/fiber.h"
#include "api/conditions.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/notice.h"
#include "cluster/registry.h"
#include "images/images.h"
#include "meta/keys.h"
#include "meta/mounts.h"
#include "oci/registry_admin.h"

#define DIGITS (CC_SHA256_HEX_BYTES - 1)
#define ANNOTATION_RESULT "cocoonstack.prepared.result"

struct survey {
    struct kc_app *app;
    struct cc_http_registry *client;
    struct cc_registry registry;
    struct cc_strmap used; /* by digits */
    size_t starting_pods;
};

/* "" if the name does not end with a digest. */
static const char *digits_of(const char *name) {
    size_t length = strlen(name);

    return length >= DIGITS && strspn(name + length - DIGITS, "0123456789abcdef") == DIGITS ? name + length - DIGITS
                                                                                            : "";
}

static void mark_used(struct survey *survey, const char *name) {
    if (*digits_of(name) && !cc_strmap_has(&survey->used, digits_of(name)))
        cc_strmap_set(&survey->used, &survey->app->arena, digits_of(name), "");
}

static int mark_mounts(struct survey *survey, const json_t *metadata, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts;

    if (cc_mounts_parse(cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_MOUNTED), &arena, &mounts, err) !=
        0)
        return cc_err_wrap(err, "pod %s/%s has a malformed annotation " CC_KEY_MOUNTED ", so any image may be in use",
                           cc_text_or(cc_json_text(metadata, "namespace"), "?"),
                           cc_text_or(cc_json_text(metadata, "name"), "?"));
    for (size_t i = 0; i < mounts.count; i++)
        mark_used(survey, cc_text_or(mounts.items[i].prepared, ""));
    return 0;
}

static int read_pod(void *ctx, const json_t *item, struct cc_err *err) {
    struct survey *survey = ctx;
    const json_t *metadata = cc_json_member(item, "metadata"), *condition;
    const json_t *container = json_array_get(cc_json_path(item, "status", "containerStatuses", NULL), 0);
    const char *image = cc_text_or(cc_json_text(container, "imageID"), "");
    size_t i;

    if (mark_mounts(survey, metadata, err) != 0)
        return err->code;
    mark_used(survey, image);
    survey->starting_pods +=
        cc_text_equal(cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_LIFECYCLE_STATE), CC_STATE_CREATING);
    if (*image || !cc_json_path(container, "state", "running", NULL))
        return 0;
    json_array_foreach (cc_json_path(item, "status", "conditions", NULL), i, condition) {
        if (cc_text_equal(cc_json_text(condition, "type"), CC_CONDITION_MANAGED))
            return cc_err_set(
                err, CC_UNSUPPORTED,
                "pod %s/%s does not report its image, so any image may be in use; see `kubectl describe pod`",
                cc_text_or(cc_json_text(metadata, "namespace"), "?"), cc_text_or(cc_json_text(metadata, "name"), "?"));
    }
    return 0;
}

CC_YIELDS static int read_pods(struct survey *survey, struct cc_err *err) {
    const struct cc_kube_selection all = {.resource = &cc_pod_resource, .namespace = ""};
    CC_DEADLINE_MS(KC_CALL_MS);

    survey->starting_pods = 0;
    return cc_kube_list(&survey->app->kube, &all, read_pod, NULL, survey, NULL, err);
}

CC_YIELDS static int read_repository(struct survey *survey, const char *repository, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    int rc = survey->registry.ops->list_tags(survey->registry.ctx, repository, &arena, &tags, err);

    for (size_t i = 0; rc == 0 && i < tags.count; i++) {
        struct cc_strmap annotations = {0};
        bool is_found = false;

        rc =
            cc_registry_annotations(&survey->registry, repository, tags.items[i], &arena, &is_found, &annotations, err);
        for (size_t k = 0; k < annotations.count; k++)
            mark_used(survey, annotations.items[k].value);
    }
    return rc;
}

/* From the catalog, because golden snapshots and those of deleted sets have no object in the cluster. */
CC_YIELDS static int read_snapshots(struct survey *survey, struct cc_err *err) {
    struct cc_strlist repositories = {0};
    int rc =
        cc_http_registry_repositories(survey->client, KC_PREPARED_REPOSITORY, &survey->app->arena, &repositories, err);

    if (rc == 0 && !cc_strlist_remove(&repositories, KC_PREPARED_REPOSITORY))
        return cc_err_set(err, CC_UNSUPPORTED,
                          "the registry's catalog is missing or incomplete, so snapshots could be overlooked; use a "
                          "login that may list all repositories");
    for (size_t i = 0; rc == 0 && i < repositories.count; i++)
        rc = read_repository(survey, repositories.items[i], err);
    return rc;
}

CC_YIELDS static int add_if_unused(struct survey *survey, const char *tag, struct cc_strlist *unused,
                                   struct cc_err *err) {
    struct cc_arena *arena = &survey->app->arena;
    struct cc_strmap annotations = {0};
    bool is_found = false;

    if (cc_text_starts_with(tag, "source-") || cc_strmap_has(&survey->used, digits_of(tag)))
        return 0;
    int rc =
        cc_registry_annotations(&survey->registry, KC_PREPARED_REPOSITORY, tag, arena, &is_found, &annotations, err);
    /* A data image is built from no other prepared image. */
    const char *image =
        digits_of(cc_text_starts_with(tag, "data-") ? tag : cc_strmap_text(&annotations, ANNOTATION_RESULT));

    if (rc == 0 && *image && !cc_strmap_has(&survey->used, image))
        cc_strlist_add(unused, arena, tag);
    return rc;
}

CC_YIELDS static int find_unused(struct survey *survey, struct cc_strlist *ret, struct cc_err *err) {
    struct cc_strlist tags = {0};
    int rc =
        survey->registry.ops->list_tags(survey->registry.ctx, KC_PREPARED_REPOSITORY, &survey->app->arena, &tags, err);

    /* Twice, so that a guest that hibernates, resumes or does both meanwhile is seen in one place or the other. */
    for (int round = 0; rc == 0 && tags.count > 0 && round < 2; round++) {
        rc = read_snapshots(survey, err);
        if (rc == 0)
            rc = read_pods(survey, err);
    }
    cc_strlist_sort(&tags);
    for (size_t i = 0; rc == 0 && i < tags.count; i++)
        rc = add_if_unused(survey, tags.items[i], ret, err);
    return rc;
}

int kc_image_unused(struct kc_app *app, struct cc_err *err) {
    struct survey survey = {.app = app};
    struct cc_registry_base base = {0};
    struct cc_strlist unused = {0};
    int rc = kc_registry_open_own(app, &base, &survey.client, err);

    if (rc != 0)
        return rc;
    survey.registry = cc_http_registry_port(survey.client);
    struct kc_notice notice;

    kc_notice_begin(&notice, app->progress, "the manifests of all snapshots in registry %s", base.host);
    rc = find_unused(&survey, &unused, err);
    kc_notice_end(&notice);
    cc_http_registry_free(survey.client);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < unused.count; i++)
        fprintf(app->out, "%s/%s%s" KC_PREPARED_REPOSITORY ":%s\n", base.host, base.path, *base.path ? "/" : "",
                unused.items[i]);
    if (unused.count == 0)
        fputs("No unused prepared images found.\n", app->progress);
    else if (survey.starting_pods > 0)
        fprintf(app->progress,
                "warning: guests that are starting (%zu) may need one of these; run this again before you delete any\n",
                survey.starting_pods);
    return 0;
}
