/* Creating the claim or set of a sandbox, and deleting it again after a failure. */
#ifndef KC_CLUSTER_NEW_SANDBOX_H
#define KC_CLUSTER_NEW_SANDBOX_H

#include "cluster/apply.h"

/* With its maker's annotation. New reference. */
json_t *kc_sandbox_manifest(const struct kc_app *app, const struct cc_kube_resource *resource, const char *name,
                            json_t *take_labels, json_t *take_spec);
/* Creates the manifest of change->name. EXISTS if a set or a claim has that name; else the errors of the request. */
CC_YIELDS CC_MUST_USE int kc_sandbox_create(struct kc_change *change, const struct cc_kube_resource *resource,
                                            const json_t *manifest, struct cc_err *err);

/* A sandbox that is either handed to the user or deleted. Its strings are in the app's arena. */
struct kc_new_sandbox {
    const struct cc_kube_resource *resource;
    const char *name;
    const json_t *manifest; /* borrowed; the caller sets it before the write */
    const char *uid;        /* NULL = no creation is confirmed */
    bool has_random_name;
    bool is_ours; /* it may exist, and nobody else has created it */
};
/* Without a name, it gets one of the prefix and a random suffix. */
void kc_new_sandbox_init(struct kc_app *app, struct kc_new_sandbox *sandbox, const struct cc_kube_resource *resource,
                         const char *name, const char *prefix);
/* For the write of a kc_change_kind. An interrupt does not end it. */
CC_YIELDS CC_MUST_USE int kc_new_sandbox_write(struct kc_change *change, struct kc_new_sandbox *sandbox,
                                               struct cc_err *err);
/* Deletes it if it is ours, also after an interrupt. A failure is printed and sets app->exit_code, so that it does not
 * hide the error that led here. */
CC_YIELDS void kc_new_sandbox_discard(struct kc_app *app, const struct kc_new_sandbox *sandbox, bool is_announced);

#endif
