#include "oci/registry_admin.h"

#include "base/text.h"
#include "oci/http_registry_internal.h"

int cc_http_registry_access(struct cc_http_registry *registry, const char *repository, struct cc_arena *arena,
                            struct cc_registry_access *ret, struct cc_err *err) {
    struct cc_registry_session session cc_cleanup(cc_registry_session_close) = {0};
    struct cc_mono expires;
    CC_DEADLINE_MS(CC_REGISTRY_CALL_MS);
    int rc = cc_registry_session_open(registry, repository, CC_REGISTRY_PUSH, &session, err);

    if (rc != 0)
        return rc;
    ret->is_plain_http = cc_text_equal(registry->scheme, "http");
    return cc_registry_credentials_find(registry->credentials, registry->host, session.repository, arena,
                                        &ret->credentials, &expires, err);
}

int cc_http_registry_repositories(struct cc_http_registry *registry, const char *known, struct cc_arena *arena,
                                  struct cc_strlist *ret, struct cc_err *err) {
    struct cc_registry_session session cc_cleanup(cc_registry_session_close) = {0};
    struct cc_strlist all = {0};
    const char *prefix = *registry->path ? cc_arena_printf(arena, "%s/", registry->path) : "";
    CC_DEADLINE_MS(CC_REGISTRY_CALL_MS);
    /* A registry with tokens names the catalog's scope in its 401. */
    int rc = cc_registry_session_open(registry, known, CC_REGISTRY_LOOK_UP, &session, err);

    if (rc == 0)
        rc = cc_registry_list(&session, "_catalog", "repositories", arena, &all, err);
    *ret = (struct cc_strlist){0};
    for (size_t i = 0; i < all.count; i++)
        if (cc_text_starts_with(all.items[i], prefix))
            cc_strlist_add(ret, arena, all.items[i] + strlen(prefix));
    return rc;
}
