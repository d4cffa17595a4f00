/* The port through which the provider learns whether a guest's requests get their credentials. Real adapter:
 * credentials/service.h, which learns of guests from the firewall. A guest is identified by its VM's name, and its pod
 * is the one last given to network/isolation.h. Call these only for pods that name a credential. */
#ifndef VK_NETWORK_CREDENTIALS_H
#define VK_NETWORK_CREDENTIALS_H

#include "api/pod.h"

/* The strings are borrowed until the next yield. */
struct vk_credentials_report {
    const char *reason; /* from meta/credentials.h; NULL = unknown, and the pod's condition stays as it is */
    const char *message;
};
typedef CC_NO_YIELD void (*vk_credentials_change_fn)(void *ctx, const struct cc_pod *pod);

struct vk_credentials_ops {
    /* on_change is called when a pod's report or the roots change. NULL ends that. */
    CC_NO_YIELD void (*set_listener)(void *ctx, vk_credentials_change_fn on_change, void *change_ctx);
    /* Ready only while the rules and the proxy have exactly the credentials that this version of the pod names. */
    CC_NO_YIELD struct vk_credentials_report (*report)(void *ctx, const char *name, const struct cc_pod *pod);
    /* Reads the pod's Secrets again, and waits until its report is not Pending. Needs a deadline. 0: it is Ready.
     * UNAVAILABLE may pass within seconds; other errors need a change by the user. */
    CC_YIELDS int (*await)(void *ctx, const char *name, const struct cc_pod *pod, struct cc_err *err);
    /* The certificates that guests must trust, as PEM in the arena. Needs a deadline. Errors as for `await`. */
    CC_YIELDS int (*roots)(void *ctx, struct cc_arena *arena, const char **ret, struct cc_err *err);
};
struct vk_credentials_port {
    const struct vk_credentials_ops *ops; /* NULL = this node adds no credentials */
    void *ctx;
};

#endif
