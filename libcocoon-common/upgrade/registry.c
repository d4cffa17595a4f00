#include "upgrade/registry.h"

#include "base/text.h"
#include "oci/exposure.h"
#include "oci/http_registry.h"
#include "oci/plain_http.h"
#include "upgrade/decide.h"

static bool is_on(const json_t *container, const char *name) {
    bool value = false;

    return cc_parse_bool(cc_upgrade_setting(container, name), &value) && value;
}

static bool needs_login(const json_t *container) {
    return !is_on(container, CC_EXPOSURE_VARIABLE);
}

/* If new guests are refused already, an upgrade does no harm, and may be what gives the daemons their login.
 * 0.8.0 refused none while it encrypted. */
static bool is_gated_already(const json_t *installed, const char *url) {
    return needs_login(installed) && !is_on(installed, "REQUIRE_ENCRYPTION") &&
           cc_text_equal(cc_upgrade_setting(installed, "OCI_REGISTRY"), url);
}

CC_YIELDS static bool is_open(struct cc_registry_base base) {
    const struct cc_http_registry_options options = {.base = base};
    struct cc_http_registry *registry = NULL;
    bool found = false;

    if (cc_http_registry_new(cc_loop_current(), &options, &registry, NULL) != 0)
        return false;
    const struct cc_registry port = cc_http_registry_port(registry);

    cc_ignore(cc_exposure_probe(&port, &found, &(struct cc_err){0}), "an unclear probe refuses nothing");
    cc_http_registry_free(registry);
    return found;
}

static void refuse(json_t *refusals, const char *message, const char *remedy) {
    cc_json_append_new(refusals, json_pack("{s:s, s:s}", "message", message, "remedy", remedy));
}

void cc_upgrade_check_registry(const json_t *installed, const json_t *wanted, json_t *refusals) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *url = cc_upgrade_setting(wanted, "OCI_REGISTRY");
    struct cc_registry_base base;

    if (cc_registry_base_parse(url, &arena, &base, NULL) != 0) /* also `none` */
        return;
    const char *name = cc_arena_printf(&arena, "%s%s%s", base.host, *base.path ? "/" : "", base.path);

    if (!base.is_plain_http && cc_registry_needs_plain_http(base.host)) {
        refuse(refusals,
               cc_arena_printf(
                   &arena, "the registry %s responds only in plain HTTP, so no guest could be saved or resumed", name),
               cc_arena_printf(&arena, "give it TLS, or set registry.url=http://%s", name));
        return; /* the probe sends the login, and whoever disturbs HTTPS may be what responds */
    }
    if (needs_login(wanted) && !is_gated_already(installed, url) && is_open(base))
        refuse(refusals,
               cc_arena_printf(&arena, "the registry %s serves snapshots without a login, so no new guest would start",
                               name),
               CC_EXPOSURE_REMEDY);
}
