/* The annotation CC_KEY_ENVIRONMENT: whether the node has delivered the variables of a pod to its guest. It names
 * sources and variables, and never holds a value. Pure. */
#ifndef CC_META_ENV_REPORT_H
#define CC_META_ENV_REPORT_H

#include <stdbool.h>

#include "api/pod.h"
#include "base/arena.h"

#define CC_ENV_REPORT_BYTES_MAX ((size_t)8192)
#define CC_ENV_MESSAGE_BYTES 1024

/* Reasons. They become those of the set's condition. */
/* Reason Delivered (EnvironmentDelivered, True): Every running agent has its variables. */
#define CC_ENV_DELIVERED "Delivered"
/* Reason Pending (EnvironmentDelivered, Unknown): An agent is starting or being replaced. */
#define CC_ENV_PENDING "Pending"
/* Reason Forbidden (CocoonClaim, fail): The node may not read a Secret or ConfigMap. */
/* Reason Forbidden (EnvironmentDelivered, False): Add the namespace to `node.environmentNamespaces`. Or remove a source
 * that is a credential or its CA, even an optional one. */
#define CC_ENV_FORBIDDEN "Forbidden"
/* Reason SourceNotFound (CocoonClaim, fail): A Secret, ConfigMap or key is missing. */
/* Reason SourceNotFound (EnvironmentDelivered, False): Create the source or its key, or mark it `optional`. */
#define CC_ENV_SOURCE_NOT_FOUND "SourceNotFound"
/* Reason SourceUnavailable (CocoonClaim, wait): A Secret or ConfigMap could not be read, and the node retries. */
/* Reason SourceUnavailable (EnvironmentDelivered, False): The node could not read from the API server, or
 * `status.podIP` is not known yet. */
#define CC_ENV_SOURCE_UNAVAILABLE "SourceUnavailable"
/* Reason TooLarge (CocoonClaim, fail): The variables are too large. */
/* Reason TooLarge (EnvironmentDelivered, False): The variables exceed a limit. */
#define CC_ENV_TOO_LARGE "TooLarge"
/* Reason GuestCommandFailed (CocoonClaim, wait): The variables could not be written in the guest, and the node
 * retries. */
/* Reason GuestCommandFailed (EnvironmentDelivered, False): The variables could not be written in the guest. It may lack
 * its agent, a shell or a tmpfs. */
#define CC_ENV_GUEST_FAILED "GuestCommandFailed"

/* Whose values the guest's file may hold. */
enum cc_env_file { CC_ENV_FILE_NONE, CC_ENV_FILE_OWN, CC_ENV_FILE_INHERITED };

struct cc_env_report {
    const char *reason;          /* 1 to 64 letters */
    const char *message;         /* cut to CC_ENV_MESSAGE_BYTES */
    const char *vm_id, *started; /* the run of the VM that it is about; "" = none yet */
    enum cc_env_file file;
    const char *sources; /* a digest of those of the last delivery, which no value of a Secret enters; "" = unknown */
    bool is_expanded;    /* the node has honoured CC_KEY_EXPAND_ENV */
    const char *claim;   /* the UID of the claim that it covers (meta/claim.h); "" = none */
    /* At least one of these is not "" exactly if the pod names a credential (meta/credentials.h). */
    const char *ca;         /* a digest of the roots that the guest was last given in this run */
    const char *ca_problem; /* why it may lack the present ones */
};

/* Strings of *ret are in the arena. False when the text is absent or malformed: *ret is then a Pending report about no
 * VM and no file. */
bool cc_env_report_parse(const char *text, struct cc_arena *arena, struct cc_env_report *ret);
/* In the arena. */
const char *cc_env_report_encode(const struct cc_env_report *report, struct cc_arena *arena);

/* Either canonical list (api/pod.h) has an item. NULL counts as empty. */
bool cc_env_is_declared(const char *env_from, const char *env);
/* The pod is managed and its guest is Linux. No other guest gets variables. */
bool cc_env_is_deliverable(const struct cc_pod *pod);

#endif
