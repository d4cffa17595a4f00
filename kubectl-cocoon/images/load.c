#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/connection.h"
#include "cluster/notice.h"
#include "cluster/registry.h"
#include "images/folder.h"
#include "images/images.h"
#include "images/source.h"
#include "oci/image_grants.h"
#include "oci/registry_admin.h"
#include "oci/tombstone.h"

#define OTHER_TAGS_CHECKED 16

struct target {
    struct cc_http_registry *registry;
    struct cc_registry_base base;
    const char *repository, *tag;
    const char *reference; /* with the base */
};

static bool has_host(const char *name) {
    size_t first = strcspn(name, "/");

    return name[first] == '/' && (strcspn(name, ".:") < first || cc_text_starts_with(name, "localhost/"));
}

static const char *without_prefix(const char *name, const char *prefix) {
    return cc_text_starts_with(name, prefix) ? name + strlen(prefix) : name;
}

/* The namespace that may boot the image, in the app's arena; NULL = all. */
CC_YIELDS static int owner_of(struct kc_app *app, const char **ret, struct cc_err *err) {
    const char *namespace = app->arguments.namespace;
    struct cc_kube_config *config = NULL;

    *ret = NULL;
    if (app->arguments.is_shared)
        return 0;
    if (!namespace) {
        if (kc_connection_load(&app->arguments.connection, &config, err) != 0) {
            err->code = CC_INVALID;
            return cc_err_wrap(err, "give -n NAMESPACE or --shared, since the context's namespace is unknown");
        }
        namespace = cc_arena_strdup(&app->arena, config->namespace);
        cc_kube_config_free(config);
    }
    if (!cc_name_is_dns1123_subdomain(namespace))
        return cc_err_set(err, CC_INVALID, "\"%s\" is not the name of a namespace; give -n NAMESPACE", namespace);
    *ret = namespace;
    return 0;
}

/* A source's own name loses its host. A name that the user has chosen may have only the base. */
CC_YIELDS static int set_name(struct kc_app *app, struct target *target, const char *name, bool is_chosen,
                              struct cc_err *err) {
    struct cc_arena *arena = &app->arena;
    const char *owner = NULL;
    const char *prefix =
        cc_arena_printf(arena, "%s/%s%s", target->base.host, target->base.path, *target->base.path ? "/" : "");
    bool is_full = cc_text_starts_with(name, prefix);
    bool needs_place = !is_full || app->arguments.is_shared || app->arguments.namespace;

    if (is_full && is_chosen && needs_place)
        return cc_err_set(err, CC_INVALID, "%s names its place in the registry; leave out its base, or -n and --shared",
                          name);
    if (needs_place && owner_of(app, &owner, err) != 0)
        return err->code;
    name = without_prefix(name, prefix);
    if (!is_chosen && has_host(name))
        name = without_prefix(strchr(name, '/') + 1, "library/");
    cc_ref_split(name, arena, &target->repository, &target->tag);
    if (has_host(name) || !cc_ref_is_relative(name) || !cc_tag_is_valid(target->tag))
        return cc_err_set(
            err, CC_INVALID,
            "\"%s\" is not NAME[:TAG] in lower case and without a host; give one such as app:dev after the source",
            name);
    /* By the last component, since the caller's base may be shorter than the cluster's. */
    const char *last = basename(target->repository);

    if (cc_text_starts_with(last, "vk-") || cc_text_equal(last, KC_PREPARED_REPOSITORY))
        return cc_err_set(
            err, CC_INVALID,
            "the repository %s is reserved for snapshots and prepared images; give another name after the source",
            target->repository);
    const struct cc_registry registry = cc_http_registry_port(target->registry);

    if (owner && kc_image_folder(app, &registry, owner, &owner, err) != 0)
        return err->code;
    if (needs_place)
        target->repository = cc_image_place(&target->base, owner, target->repository, arena);
    target->reference = cc_arena_printf(arena, "%s%s:%s", prefix, target->repository, target->tag);
    return 0;
}

CC_YIELDS static int check_tag(const struct cc_registry *registry, const char *repository, const char *tag,
                               struct cc_err *err) {
    struct cc_manifest_bytes bytes cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    int rc = registry->ops->get_manifest(registry->ctx, repository, tag, &bytes, err);

    if (rc == 0)
        rc = cc_manifest_parse(bytes.body.data, bytes.body.len, &manifest, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    enum cc_artifact_kind kind = cc_manifest_kind(manifest);

    if (kind == CC_ARTIFACT_CONTAINER_IMAGE || kind == CC_ARTIFACT_IMAGE_INDEX || cc_manifest_is_tombstone(manifest))
        return 0;
    return cc_err_set(err, CC_CONFLICT,
                      "%s:%s holds a snapshot or another artifact; give another name after the source", repository,
                      tag);
}

/* Golden snapshots and the VMs of bare pods can have any name, so the content decides. */
CC_YIELDS static int check_repository(const struct target *target, struct cc_arena *arena, struct cc_err *err) {
    const struct cc_registry registry = cc_http_registry_port(target->registry);
    struct cc_strlist tags = {0};
    int rc = check_tag(&registry, target->repository, target->tag, err);

    if (rc == 0)
        rc = registry.ops->list_tags(registry.ctx, target->repository, arena, &tags, err);
    for (size_t i = 0; rc == 0 && i < tags.count && i < OTHER_TAGS_CHECKED; i++)
        rc = check_tag(&registry, target->repository, tags.items[i], err);
    return rc;
}

/* A file, because every user of the machine can read a command line. */
static int write_login(const char *path, const char *host, const struct cc_registry_credentials *login,
                       struct cc_err *err) {
    char *pair cc_cleanup(cc_free_p) = cc_xasprintf("%s:%s", login->username, login->password);
    char *encoded cc_cleanup(cc_free_p) = cc_base64_encode(pair, strlen(pair));
    json_t *root cc_cleanup(cc_json_decref_p) =
        json_pack("{s{s{ss ss}}}", "auths", host, "auth", encoded, "identitytoken", login->identity_token);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(root);

    return cc_file_replace(path, text, strlen(text), 0600, err);
}

CC_YIELDS static int copy(struct kc_app *app, const struct kc_image_source *source, const struct target *target,
                          struct cc_err *err) {
    struct cc_arena *arena = &app->arena;
    const char *login = cc_arena_printf(arena, "%s/login.json", source->directory);
    const char *digest_path = cc_arena_printf(arena, "%s/digest", source->directory);
    struct cc_buf digest cc_cleanup(cc_buf_done) = {0};
    struct cc_registry_access access = {0};
    struct kc_notice notice;

    kc_notice_begin(&notice, app->progress, "registry %s", target->base.host);
    int rc = cc_http_registry_access(target->registry, target->repository, arena, &access, err);

    if (rc == 0)
        rc = check_repository(target, arena, err);
    kc_notice_end(&notice);
    if (rc == 0)
        rc = write_login(login, target->base.host, &access.credentials, err);
    if (rc != 0)
        return rc;
    const char *const argv[] = {KC_SKOPEO(source),
                                "copy",
                                "--quiet",
                                "--retry-times=3",
                                "--dest-authfile",
                                login,
                                "--digestfile",
                                digest_path,
                                access.is_plain_http ? "--dest-tls-verify=false" : "--dest-tls-verify=true",
                                source->keeps_digests ? "--preserve-digests=true" : "--preserve-digests=false",
                                source->location,
                                cc_arena_printf(arena, "docker://%s", target->reference),
                                NULL};

    fprintf(app->progress, "loading the image as %s:%s\n", target->repository, target->tag);
    rc = kc_run_tool(app, argv, NULL, err);
    if (rc != 0)
        return rc;
    cc_buf_init(&digest, CC_DIGEST_BYTES);
    if (cc_file_read(digest_path, &digest, err) != 0 || !cc_digest_is_valid(digest.data))
        return cc_err_set(err, CC_PROTOCOL, "skopeo reported no digest");
    fprintf(app->out, "%s@%s\n", target->reference, digest.data);
    return 0;
}

int kc_image_load(struct kc_app *app, struct cc_err *err) {
    const char *given = app->arguments.names[0], *name = app->arguments.name_count > 1 ? app->arguments.names[1] : NULL;
    struct kc_image_source source cc_cleanup(kc_image_source_close) = {0};
    struct target target = {0};
    int rc = kc_registry_open_own(app, &target.base, &target.registry, err);

    if (rc == 0 && name)
        rc = set_name(app, &target, name, true, err);
    if (rc == 0)
        rc = kc_image_source_open(app, given, &source, err);
    if (rc == 0 && !name)
        rc = set_name(app, &target, source.name, false, err);
    if (rc == 0)
        rc = copy(app, &source, &target, err);
    cc_http_registry_free(target.registry);
    return rc == 0 ? 0 : cc_err_wrap(err, "load image %s", given);
}
