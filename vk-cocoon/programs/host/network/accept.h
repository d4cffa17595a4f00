/* Exceptions in iptables' chains FORWARD and INPUT where they drop by default, as Docker and ufw make them. They are
 * appended, so the rules of the pod network and of the administrator come first. */
#ifndef CH_NETWORK_ACCEPT_H
#define CH_NETWORK_ACCEPT_H

#include "base/error.h"

/* Adds those that are missing, for both of iptables' backends. dns_port: of vk-cocoon, in decimal. */
CC_YIELDS CC_MUST_USE int ch_accept_install(const char *dns_port, struct cc_err *err);
CC_YIELDS CC_MUST_USE int ch_accept_remove(struct cc_err *err);

#endif
