/* The CA as PEM, apart from the Secret that stores it. None of these yields. */
#ifndef VK_CREDENTIALS_CA_PEM_H
#define VK_CREDENTIALS_CA_PEM_H

#include "credentials/ca.h"

/* The Secret's tls.crt, tls.key and ca.crt; "" = absent. Each may have VK_CA_ROOTS_BYTES_MAX bytes. */
struct vk_ca_pem {
    const char *certificate, *key, *other_roots;
};

/* A new P-256 CA that is valid for ten years, in the arena. */
CC_MUST_USE int vk_ca_generate(struct cc_wall now, struct cc_arena *arena, struct vk_ca_pem *ret, struct cc_err *err);
/* The caller frees *ret. INVALID gives the cause, and quotes nothing of the input. */
CC_MUST_USE int vk_ca_parse(const struct vk_ca_pem *pem, struct cc_wall now, struct vk_ca **ret, struct cc_err *err);

#endif
