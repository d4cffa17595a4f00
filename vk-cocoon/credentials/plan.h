/* What the proxy should hold, and what each guest is told. Pure. */
#ifndef VK_CREDENTIALS_PLAN_H
#define VK_CREDENTIALS_PLAN_H

#include "meta/credential_secret.h"
#include "meta/egress.h"
#include "network/credentials.h"
#include "policy/addresses.h"

/* Keys and values have no character that HAProxy's admin socket interprets. TICKET is NUMBER:NAMESPACE:POD_UID.
 * PATHS is "*" for every request, or prefixes that each end with "|". They are compared with the request's path
 * followed by "?", so a prefix that ends with "?" stands for one exact path. */
enum vk_proxy_table {
    VK_PROXY_CERTIFICATES, /* NAME -> a version, whose change has it reissued */
    VK_PROXY_CREDENTIALS,  /* TICKET/NAME -> HEADER:BASE64:PATHS, in one entry so that all change together */
    VK_PROXY_NAMES,        /* TICKET/NAME -> terminate or relay */
    VK_PROXY_SUFFIXES,     /* .SUFFIX/TICKET -> relay */
    VK_PROXY_TICKETS,      /* ADDRESS -> TICKET */
    VK_PROXY_TABLES,
};
/* Zeroed storage is empty. */
struct vk_proxy_plan {
    struct cc_arena arena;
    struct cc_strmap tables[VK_PROXY_TABLES];
    struct cc_strmap refusals; /* NAME -> why the CA issued no certificate; filled when the plan is applied */
};
void vk_proxy_plan_done(struct vk_proxy_plan *plan);

struct vk_secret_state {
    const char *reason;              /* from meta/credentials.h */
    const char *cause;               /* with the remedy; "" if Ready */
    struct cc_credential credential; /* zeroed unless Ready */
};
struct vk_plan_guest {
    uint64_t ticket;
    const char *namespace, *pod_uid;
    const struct cc_addresses *addresses;
    const struct cc_egress *egress;
    const struct vk_secret_state *secrets[CC_EGRESS_CREDENTIALS_MAX]; /* in the order of the entries that name one */
};
/* headers: those that credentials may use. The report is about the first credential that cannot be added, and lives in
 * the plan's arena. The others are added all the same. */
struct vk_credentials_report vk_proxy_plan_add(struct vk_proxy_plan *plan, const struct vk_plan_guest *guest,
                                               const struct cc_strlist *headers, const char *certificate_version);

#endif
