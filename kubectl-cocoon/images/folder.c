#include "images/folder.h"

#include "aio/fiber.h"
#include "api/namespace.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/version.h"
#include "cluster/connection.h"
#include "cluster/notice.h"
#include "kube/http_transport.h"
#include "meta/snapshot_owner.h"
#include "oci/image_owners.h"

/* By GET, which the role `view` allows for its own namespace. */
CC_YIELDS static int read_uids(struct kc_app *app, const char *name, const char **ret, struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_namespace_resource, .name = name};
    struct cc_kube_config *config = NULL;
    struct cc_kube_http_transport *transport = NULL;
    char *user_agent cc_cleanup(cc_free_p) = cc_user_agent_new("kubectl-cocoon");
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object_meta namespace;
    CC_DEADLINE_MS(KC_FOLDER_READ_MS);
    int rc = kc_connection_load(&app->arguments.connection, &config, err);

    if (rc == 0)
        rc = cc_kube_http_transport_new(app->loop, config, user_agent, &transport, err);
    if (rc == 0)
        rc = cc_kube_get(&(struct cc_kube){.transport = cc_kube_http_transport_port(transport)}, &ref, &json, err);
    if (rc == 0)
        rc = cc_object_meta_decode(json, &app->arena, &namespace, err);
    if (rc == 0)
        *ret = cc_namespace_uids(&namespace, &app->arena);
    cc_kube_http_transport_free(transport);
    cc_kube_config_free(config);
    return rc;
}

int kc_image_folder(struct kc_app *app, const struct cc_registry *registry, const char *namespace, const char **ret,
                    struct cc_err *err) {
    struct kc_notice notice cc_cleanup(kc_notice_end);
    const char *owner = "", *uids = "";
    struct cc_err why = {0};

    kc_notice_begin(&notice, app->progress, "the registry and the cluster to say who has namespace %s", namespace);
    int rc = cc_image_owner_read(registry, namespace, &app->arena, &owner, &why);

    /* A login may be limited to the namespace's own repositories. */
    if (rc == 0 && *owner)
        rc = read_uids(app, namespace, &uids, &why);
    else if (rc != 0 && rc != CC_DENIED && rc != CC_INVALID)
        return cc_err_set(err, rc, "%s", why.msg);
    if (rc == CC_CANCELED)
        return cc_err_set(err, rc, "%s", why.msg);
    if (rc == CC_NOT_FOUND && why.status == 404)
        return cc_err_set(err, CC_CONFLICT, "namespace %s has been deleted; create it, and then load its images",
                          namespace);
    if (rc != 0)
        fprintf(app->progress, "warning: if namespace %s was ever created again, it cannot use this image: %s\n",
                namespace, why.msg);
    *ret = rc == 0 ? cc_image_folders(namespace, uids, owner, &app->arena).items[0] : namespace;
    return 0;
}
