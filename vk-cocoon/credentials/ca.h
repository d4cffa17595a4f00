/* The installation's CA for the proxy's certificates. It is in a Secret of the type CC_SECRET_TYPE_EGRESS_CA, which the
 * chart creates empty and the first node that needs it fills. tls.crt and tls.key sign; ca.crt may hold further roots
 * for guests to trust, which is how the CA is rotated. A node never replaces a CA. */
#ifndef VK_CREDENTIALS_CA_H
#define VK_CREDENTIALS_CA_H

#include "base/time.h"
#include "kube/client.h"

#define VK_CA_ROOTS_BYTES_MAX 16384
#define VK_CA_CERTIFICATE_DAYS 90 /* for how long an issued certificate stays valid */

struct vk_ca; /* immutable */

/* Reads the Secret, and fills it if it is empty. The caller frees *ret. NOT_FOUND, DENIED and INVALID give the remedy;
 * any other error is the API server's. */
CC_YIELDS CC_MUST_USE int vk_ca_load(const struct cc_kube *kube, const char *namespace, const char *name,
                                     struct vk_ca **ret, struct cc_err *err);
/* NULL is fine. */
void vk_ca_free(struct vk_ca *ca);

/* PEM without any key, beginning with the certificate that signs. Borrowed. CAs with equal roots are equal. */
const char *vk_ca_roots(const struct vk_ca *ca);
/* A server's certificate for the domain, followed by its new key, as PEM without empty lines in the arena. It is
 * backdated, because a resumed guest's clock may be behind. */
CC_MUST_USE int vk_ca_issue(const struct vk_ca *ca, const char *domain, struct cc_wall now, struct cc_arena *arena,
                            const char **ret, struct cc_err *err);

#endif
