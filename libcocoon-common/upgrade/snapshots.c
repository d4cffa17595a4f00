#include "upgrade/snapshots.h"

#include <string.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/text.h"
#include "oci/http_registry.h"
#include "oci/image_ref.h"
#include "upgrade/confirm.h"
#include "upgrade/decide.h"
#include "upgrade/needs.h"

#define MOVING "\"Moving to another registry\" in docs/reference/registries.md"

/* The host is NULL for `none`. */
static struct cc_registry_base base_of(const char *url, struct cc_arena *arena) {
    struct cc_registry_base base;

    return cc_registry_base_parse(url, arena, &base, NULL) == 0 ? base : (struct cc_registry_base){0};
}

static bool is_same_place(struct cc_registry_base a, struct cc_registry_base b) {
    return a.host && b.host ? cc_registry_host_equal(a.host, b.host) && cc_text_equal(a.path, b.path)
                            : a.host == b.host;
}

CC_YIELDS static int find_missing(struct cc_upgrade_needs *needs, struct cc_registry_base base, struct cc_strlist *ret,
                                  struct cc_err *err) {
    CC_DEADLINE_MS(CC_UPGRADE_SNAPSHOTS_MS);
    const struct cc_http_registry_options options = {.base = base, .is_patient = true};
    struct cc_http_registry *registry = NULL;

    if (!base.host)
        return cc_upgrade_needs_find_missing(needs, NULL, ret, err);
    int rc = cc_http_registry_new(cc_loop_current(), &options, &registry, err);

    if (rc != 0)
        return rc;
    const struct cc_registry port = cc_http_registry_port(registry);

    rc = cc_upgrade_needs_find_missing(needs, &port, ret, err);
    cc_http_registry_free(registry);
    return rc;
}

/* The loss covers those that the message only counts. */
static void add_missing(json_t *findings, const char *url, const struct cc_strlist *missing, const char *remedy,
                        struct cc_arena *arena) {
    const char *message = cc_arena_printf(
        arena, "registry.url=%s lacks what existing objects need, so guests would lose their memory and files", url);
    char loss[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(url, strlen(url), loss);
    for (size_t i = 0; i < missing->count; i++) {
        const char *chained = cc_arena_printf(arena, "%s%s", loss, missing->items[i]);

        cc_sha256_hex_of(chained, strlen(chained), loss);
        if (i < CC_UPGRADE_NAMES_MAX)
            message = cc_arena_printf(arena, "%s%s %s", message, i ? "," : ":", missing->items[i]);
    }
    if (missing->count > CC_UPGRADE_NAMES_MAX)
        message = cc_arena_printf(arena, "%s and %zu more", message, missing->count - CC_UPGRADE_NAMES_MAX);
    cc_upgrade_add_loss(findings, message, remedy, loss);
}

int cc_upgrade_check_snapshots(const struct cc_kube *kube, const char *installed, const char *wanted, json_t *findings,
                               struct cc_err *err) {
    struct cc_upgrade_needs needs cc_cleanup(cc_upgrade_needs_done) = {.may_be_same_registry = !*installed};
    struct cc_arena *arena = &needs.arena;
    const struct cc_registry_base from = base_of(installed, arena), to = base_of(wanted, arena);
    struct cc_strlist missing = {0};
    struct cc_err why = {0};

    if (*installed && is_same_place(from, to))
        return 0;
    int rc = cc_upgrade_needs_read(&needs, kube, err);

    if (rc != 0)
        return cc_err_wrap(err, "find the snapshots that a new registry.url must have");
    const char *remedy =
        from.host ? cc_arena_printf(arena, "set registry.url=%s, or first copy the snapshots as " MOVING " describes",
                                    installed)
        : *installed ? "first resume the hibernated guests, whose snapshots are only on their hosts"
        : !to.host   ? "set registry.url as before. If it was none before, nothing is lost"
                     : "set registry.url as before, or first copy the snapshots as " MOVING " describes";

    if (find_missing(&needs, to, &missing, &why) != 0) {
        char *cause cc_cleanup(cc_free_p) = cc_utf8_publishable(why.msg, sizeof why.msg);

        cc_upgrade_add_loss(
            findings,
            cc_arena_printf(
                arena, "registry.url=%s could not be read, so it may lack the snapshots that existing objects need: %s",
                wanted, cause),
            cc_arena_printf(arena,
                            "correct its address or login, or %s. If only the daemons' accounts may read it, check it "
                            "with your own login "
                            "and `kubectl cocoon doctor --upgrade`",
                            remedy),
            wanted);
    } else if (missing.count > 0) {
        add_missing(findings, wanted, &missing, remedy, arena);
    }
    return 0;
}
