#include "upgrade/images.h"

#include <stdlib.h>

#include "base/json.h"
#include "base/text.h"
#include "oci/image_lookup.h"
#include "oci/plain_http.h"
#include "oci/untrusted_registry.h"

/* Any repository shows whether the login works, and the hosts must be able to read this one. */
#define KNOWN_REPOSITORY "prepared-images"

struct check {
    const struct cc_upgrade *upgrade;
    struct cc_image_grants grants;
    struct cc_registry_base base;
    const struct cc_registry_base *own; /* NULL = no snapshot registry */
    const struct cc_registry *registry; /* NULL also if it cannot be read */
    json_t *plain_hosts;                /* {HOST: whether it needs http://} */
    json_t *without_login;              /* {"NAMESPACE NAME": true}: not given, and this process has no login for it */
    struct cc_upgrade_list list;
    struct cc_strlist closed_plain_hosts; /* which respond only in plain HTTP, and need a login that this process has */
    struct cc_strlist unknown;            /* "NAMESPACE NAME" of the images that could not be checked */
};

struct use {
    struct check *check;
    const char *namespace, *key; /* key: "NAMESPACE NAME" */
    struct cc_image_ref ref;
    bool is_plain_http;
};

static void add_once(struct cc_strlist *list, const char *text, struct cc_arena *arena) {
    if (!cc_strlist_has(list, text))
        cc_strlist_add(list, arena, cc_arena_strdup(arena, text));
}

static void add_item(const struct use *use, bool needs_http) {
    struct check *check = use->check;
    struct cc_arena *arena = check->upgrade->arena;
    const char *item =
        needs_http ? cc_arena_printf(arena, "%s=http://%s/%s", use->namespace, use->ref.host, use->ref.repository)
                   : cc_image_grant_for(use->namespace, &use->ref, arena);

    add_once(&check->list.missing, item, arena);
}

/* 0, NOT_FOUND, DENIED, or another error of the registry. */
CC_YIELDS static int head(const struct cc_registry *registry, const char *repository, const char *reference) {
    bool is_present = false;
    int rc =
        registry->ops->has_manifest(registry->ctx, repository, reference, &is_present, NULL, NULL, &(struct cc_err){0});

    return rc == 0 && !is_present ? CC_NOT_FOUND : rc;
}

static bool is_unclear(int rc) {
    return rc != 0 && rc != CC_NOT_FOUND && rc != CC_DENIED;
}

CC_NO_YIELD static bool is_listed(void *ctx, const char *host, int port) {
    const struct use *use = ctx;

    return cc_image_grants_open(&use->check->grants, NULL, &use->ref, host, port);
}

CC_YIELDS static int head_elsewhere(struct use *use, enum cc_registry_logins logins) {
    const struct cc_http_registry_options options = {.base = {use->ref.host, "", use->is_plain_http}};
    struct cc_http_registry *client = NULL;
    int rc = cc_http_registry_new(cc_loop_current(), &options, &client, NULL);

    if (rc != 0)
        return rc;
    cc_http_registry_distrust(client, &(struct cc_untrusted_registry){logins, is_listed, use});
    const struct cc_registry registry = cc_http_registry_port(client);

    rc = head(&registry, use->ref.repository, use->ref.reference);
    cc_http_registry_free(client);
    return rc;
}

static const char *variable(void *ctx CC_UNUSED, const char *name) {
    return getenv(name);
}

CC_YIELDS static bool has_login(const struct cc_image_ref *ref) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_registry_credentials login;

    return cc_docker_config_lookup(variable, NULL, ref->host, ref->repository, &arena, &login, &(struct cc_err){0}) ==
               0 &&
           (*login.password || *login.registry_token || *login.identity_token);
}

CC_YIELDS static bool lacks_scheme(const struct use *use) {
    const struct check *check = use->check;
    const char *host = use->ref.host;

    if (use->is_plain_http || (check->own && cc_registry_host_equal(host, check->own->host)))
        return false;
    if (!json_object_get(check->plain_hosts, host))
        cc_json_set_new(check->plain_hosts, host, json_boolean(cc_registry_needs_plain_http(host)));
    return json_is_true(json_object_get(check->plain_hosts, host));
}

/* Whether the image needs the login. Returns false if that stays unknown. */
CC_YIELDS static bool check_elsewhere(struct use *use) {
    if (!has_login(&use->ref)) {
        cc_json_set_new(use->check->without_login, use->key, json_true());
        return true;
    }
    int rc = lacks_scheme(use) ? 0 : head_elsewhere(use, CC_LOGINS_NONE);

    if (rc == CC_NOT_FOUND || rc == CC_DENIED) {
        rc = head_elsewhere(use, CC_LOGINS_ALL);
        if (rc == 0)
            add_item(use, false);
    }
    return !is_unclear(rc);
}

/* Returns false if the result stays unknown. */
CC_YIELDS static bool check_access(struct use *use, struct cc_arena *arena) {
    const struct check *check = use->check;

    if (check->own && use->ref.relative &&
        (!check->registry ||
         cc_image_look_up(check->registry, check->own, use->namespace, arena, &use->ref, &(struct cc_err){0}) != 0))
        return false;
    const char *repository = check->own ? cc_image_own_repository(&use->ref, check->own) : NULL;

    if (cc_image_is_given(&check->grants, check->own, use->namespace, &use->ref))
        return true;
    if (!repository)
        return check_elsewhere(use);
    /* The remedy never offers another namespace's own image. */
    if (cc_image_has_owner(check->own, repository))
        return true;
    int rc = check->registry ? head(check->registry, repository, use->ref.reference) : CC_UNAVAILABLE;

    if (rc == 0)
        add_item(use, false);
    return !is_unclear(rc);
}

/* Sends no login, since a failure of HTTPS is no permission to use plain HTTP. Returns false if the result stays
 * unknown, as for an image that is not public: a host may have a login that this process lacks. */
CC_YIELDS static bool check_anonymously(struct use *use, struct cc_arena *arena CC_UNUSED) {
    struct check *check = use->check;

    if (!lacks_scheme(use))
        return !json_object_get(check->without_login, use->key) || head_elsewhere(use, CC_LOGINS_NONE) == 0;
    use->is_plain_http = true;
    int rc = head_elsewhere(use, CC_LOGINS_NONE);

    if (rc == 0)
        add_item(use, true);
    else if (is_unclear(rc) || !has_login(&use->ref))
        return false;
    else
        add_once(&check->closed_plain_hosts, use->ref.host, check->upgrade->arena);
    return true;
}

typedef CC_YIELDS bool (*check_fn)(struct use *use, struct cc_arena *arena);

CC_YIELDS static void check_each(struct check *check, json_t *images, check_fn run) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), CC_UPGRADE_IMAGES_MS / 2);
    CC_DEADLINE_MS(CC_UPGRADE_IMAGES_MS / 2);
    const char *namespace, *name;
    json_t *names, *unused;

    json_object_foreach (images, namespace, names) {
        json_object_foreach (names, name, unused) {
            struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
            struct use use = {
                .check = check, .namespace = namespace, .key = cc_arena_printf(&arena, "%s %s", namespace, name)};

            if (cc_image_ref_parse(name, &arena, &use.ref, NULL) != 0)
                continue;
            use.is_plain_http = cc_image_host_is_plain(&check->grants, check->own, use.ref.host);
            if (!cc_mono_is_before(cc_now_mono(), end) || !run(&use, &arena))
                add_once(&check->unknown, use.key, check->upgrade->arena);
        }
    }
}

CC_YIELDS static bool is_readable(const struct cc_registry *registry) {
    CC_DEADLINE_MS(CC_UPGRADE_REGISTRY_MS);
    int rc = head(registry, KNOWN_REPOSITORY, CC_TAG_LATEST);

    return rc == 0 || rc == CC_NOT_FOUND;
}

static const char *first_of(const struct cc_strlist *list, struct cc_arena *arena) {
    const char *text = "";

    for (size_t i = 0; i < list->count && i < CC_UPGRADE_NAMES_MAX; i++)
        text = cc_arena_printf(arena, "%s%s%s", text, i ? ", " : "", list->items[i]);
    if (list->count > CC_UPGRADE_NAMES_MAX)
        text = cc_arena_printf(arena, "%s and %zu more", text, list->count - CC_UPGRADE_NAMES_MAX);
    return text;
}

static void report(const struct check *check, json_t *findings) {
    const struct cc_upgrade *upgrade = check->upgrade;
    struct cc_arena *arena = upgrade->arena;

    cc_upgrade_report_list(upgrade, &check->list, findings);
    if (check->closed_plain_hosts.count > 0)
        cc_upgrade_refuse(upgrade, findings,
                          cc_arena_printf(arena,
                                          "no new guest would boot from these registries, which need a login and "
                                          "respond only in plain HTTP: %s",
                                          first_of(&check->closed_plain_hosts, arena)),
                          "give them TLS. Or accept that their logins travel in plain HTTP: add an item "
                          "NAMESPACE=http://HOST/PATH for each to " CC_IMAGE_GRANTS_VALUE ", and check again");
    if (check->unknown.count > 0)
        cc_upgrade_warn(findings, cc_arena_printf(arena,
                                                  "it is unknown whether these namespaces may boot these images, since "
                                                  "the check got no clear response or had no login: %s",
                                                  first_of(&check->unknown, arena)));
}

void cc_upgrade_check_images(const struct cc_upgrade *upgrade, const struct cc_upgrade_uses *uses, json_t *findings) {
    json_t *plain_hosts cc_cleanup(cc_json_decref_p) = json_object();
    json_t *without_login cc_cleanup(cc_json_decref_p) = json_object();
    struct check check = {
        .upgrade = upgrade,
        .plain_hosts = plain_hosts,
        .without_login = without_login,
        .list = {.value = CC_IMAGE_GRANTS_VALUE,
                 .variable = CC_IMAGE_GRANTS_VARIABLE,
                 .harm = "no new guest would boot from images in use that are private, or served without TLS"}};
    struct cc_http_registry *client = NULL;
    struct cc_registry registry;
    struct cc_err why;

    if (!uses->of[CC_USE_IMAGE])
        return;
    if (cc_image_grants_parse(cc_upgrade_setting(upgrade->wanted.agent, CC_IMAGE_GRANTS_VARIABLE), upgrade->arena,
                              &check.grants, &why) != 0) {
        cc_upgrade_warn(findings, cc_arena_printf(upgrade->arena, "no image was checked: %s", why.msg));
        return;
    }
    if (cc_registry_base_parse(cc_upgrade_setting(upgrade->wanted.manager, "OCI_REGISTRY"), upgrade->arena, &check.base,
                               NULL) == 0)
        check.own = &check.base;
    const struct cc_http_registry_options options = {.base = check.base};

    if (check.own && cc_http_registry_new(cc_loop_current(), &options, &client, NULL) == 0) {
        registry = cc_http_registry_port(client);
        check.registry = is_readable(&registry) ? &registry : NULL;
    }
    /* The hosts that only a tenant has chosen come last, so that they cannot use up the time of the others. */
    check_each(&check, uses->of[CC_USE_IMAGE], check_access);
    check_each(&check, uses->of[CC_USE_IMAGE], check_anonymously);
    cc_http_registry_free(client);
    report(&check, findings);
}
