/* Tries the features of the host's kernel that Cocoon uses, because a kernel's configuration may be unreadable and its
 * modules may be missing. Trying a feature loads its module, except br_netfilter, which never loads on demand.
 *
 * The chart and `make up` load `br_netfilter`. `install` refuses a new host that lacks an option for `guests`,
 * `masquerading` or `tunnel`. The agent reports `guests`, `firewall`, `domains` and `credentials` in its condition, and
 * checks again every minute while an option is missing. */
#ifndef VK_KERNEL_PROBE_H
#define VK_KERNEL_PROBE_H

#include "base/attributes.h"
#include "base/error.h"

#define VK_KERNEL_MESSAGE_BYTES 900 /* enough for all features at once */

/* What the features are needed for. A set of uses is a mask of these. */
enum vk_kernel_use {
    VK_KERNEL_GUESTS = 1 << 0,
    VK_KERNEL_FIREWALL = 1 << 1,
    VK_KERNEL_DOMAINS = 1 << 2,
    VK_KERNEL_CREDENTIALS = 1 << 3,
    VK_KERNEL_MASQUERADING = 1 << 4,
    VK_KERNEL_TUNNEL = 1 << 5,
};
/* Those of vk-cocoon itself. The program that sets up the guests' bridge has the others. */
#define VK_KERNEL_AGENT_USES (VK_KERNEL_GUESTS | VK_KERNEL_FIREWALL | VK_KERNEL_DOMAINS | VK_KERNEL_CREDENTIALS)

struct vk_kernel_report {
    unsigned unmet;                        /* the uses that lack a feature; 0 = none */
    char message[VK_KERNEL_MESSAGE_BYTES]; /* the missing options and the remedy; "" = none */
};

/* The use with that name, which is its constant's last word in lower case; 0 = unknown. */
unsigned vk_kernel_use_parse(const char *name);

/* Tries the features of `uses`, and always those of VK_KERNEL_GUESTS. It works in a new network namespace, so it
 * changes nothing in the host's network. root: the host's "/".
 * It blocks while the kernel loads modules, and may run on any thread. err is required.
 * Missing features are no error. After an error nothing is known: usually the process lacks CAP_SYS_ADMIN or
 * CAP_NET_ADMIN. */
CC_MUST_USE int vk_kernel_probe_blocking(const char *root, unsigned uses, struct vk_kernel_report *ret,
                                         struct cc_err *err);
/* The same, on a worker thread. */
CC_YIELDS CC_MUST_USE int vk_kernel_probe(const char *root, unsigned uses, struct vk_kernel_report *ret,
                                          struct cc_err *err);

#endif
