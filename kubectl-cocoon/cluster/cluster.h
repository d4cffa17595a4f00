/* Reading objects of the cluster for `kubectl cocoon`. */
#ifndef KC_CLUSTER_CLUSTER_H
#define KC_CLUSTER_CLUSTER_H

#include "api/cocoonset.h"
#include "cluster/context.h"
#include "kube/client.h"
#include "kube/watch_cache.h"

/* All objects of a kind in the namespace ("" = everywhere). An object that cannot be read is left out and said on
 * app->progress. Caller cc_object_list_done()s. label_selector may be NULL. */
CC_YIELDS CC_MUST_USE int kc_list(struct kc_app *app, const struct cc_kube_resource *resource,
                                  const char *label_selector, struct cc_object_list *ret, struct cc_err *err);
/* Without the right to list, *ret is left alone: a user who may only patch sets can still use the commands. */
CC_YIELDS CC_MUST_USE int kc_list_if_allowed(struct kc_app *app, const struct cc_kube_resource *resource,
                                             const char *label_selector, struct cc_object_list *ret,
                                             struct cc_err *err);
/* NOT_FOUND for a misspelt node, which would leave a main agent unschedulable, and INVALID for a host's own Node.
 * Only warns if Nodes may not be read. */
CC_YIELDS CC_MUST_USE int kc_check_node(struct kc_app *app, const char *node, struct cc_err *err);
/* One object, typed; caller cc_object_unref()s. */
CC_YIELDS CC_MUST_USE int kc_get(struct kc_app *app, const struct cc_kube_resource *resource, const char *name,
                                 const struct cc_object **ret, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_get_set(struct kc_app *app, const char *name, const struct cc_cocoonset **ret,
                                     struct cc_err *err);
#define KC_RESPONSE_BYTES_MAX 4096 /* of a body; the rest is not read */
struct kc_response {
    int status;
    bool is_status;      /* the body is a Status document, so the API server itself wrote it */
    const char *message; /* that document's message, else the start of the body; in the app's arena */
};
/* One GET, without retries, of a path that need not return an object. An HTTP status is not an error. */
CC_YIELDS CC_MUST_USE int kc_get_path(struct kc_app *app, const char *path, int64_t limit_ms, struct kc_response *ret,
                                      struct cc_err *err);
/* Adds the annotation CC_KEY_CREATED_BY to the manifest of a set or a claim. */
void kc_mark_created_by(const struct kc_app *app, json_t *object);
/* Reference to an object of app->namespace. */
struct cc_kube_ref kc_ref(const struct kc_app *app, const struct cc_kube_resource *resource, const char *name);

#endif
