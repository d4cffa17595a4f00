/* Keeps the CA that was last read, and reads it again when that is due. A failed read leaves the last CA in use. */
#ifndef VK_CREDENTIALS_ISSUER_H
#define VK_CREDENTIALS_ISSUER_H

#include "aio/sync.h"
#include "credentials/ca.h"

#define VK_ISSUER_POLL_MS 60000
#define VK_ISSUER_RETRY_MS 2000 /* while there is no CA */
#define VK_ISSUER_READ_MS 10000
#define VK_ISSUER_REISSUE_DAYS 7

/* The owner sets the first three fields, which are borrowed, and zeroes the others. */
struct vk_issuer {
    const struct cc_kube *kube;
    const char *namespace, *name;

    struct vk_ca *ca;      /* valid until the next yield; NULL = none has been read */
    struct cc_err failure; /* of the last read */
    uint64_t generation;   /* of the roots */
    struct cc_mono due;
    struct cc_mutex reading;
};

/* True if a read was due and has ended. Without a CA, it waits for another fiber's read. */
CC_YIELDS bool vk_issuer_refresh(struct vk_issuer *issuer);
/* In the arena. It changes when certificates must be issued again. */
const char *vk_issuer_version(const struct vk_issuer *issuer, struct cc_wall now, struct cc_arena *arena);
void vk_issuer_done(struct vk_issuer *issuer);

#endif
