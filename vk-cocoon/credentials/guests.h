/* The guests that name a credential, with their Secrets and their reports. Nothing yields. */
#ifndef VK_CREDENTIALS_GUESTS_H
#define VK_CREDENTIALS_GUESTS_H

#include <uthash.h>

#include "credentials/secrets.h"
#include "firewall/proxied.h"

struct vk_credential_guest {
    UT_hash_handle hh;
    char *name, *problem; /* these and the next three: of its vk_proxy_client */
    const struct cc_pod *pod;
    const struct cc_addresses *addresses;
    uint64_t ticket;
    uint64_t listed; /* the round in which the firewall last named it */

    struct cc_arena arena; /* of the list */
    struct cc_egress egress;
    struct vk_secret *secrets[CC_EGRESS_CREDENTIALS_MAX];
    uint64_t requests[CC_EGRESS_CREDENTIALS_MAX];
    size_t secret_count;
    bool was_read; /* all its Secrets, since it got this pod and list */

    uint64_t planned_ticket;
    /* Its report once the plan in progress is applied. The reason is NULL if it has changed since that plan. */
    struct vk_credentials_report planned;
    const char *reason;
    char *message;
};
/* The owner sets `secrets` and, at any time, the callback. */
struct vk_credential_guests {
    struct vk_secrets *secrets;
    vk_credentials_change_fn on_change; /* may be NULL */
    void *change_ctx;
    struct vk_credential_guest *first;
    uint64_t round; /* calls of vk_credential_guests_set */
};

extern const struct vk_credentials_report vk_credentials_pending;

/* Frees all other guests. One that has changed becomes Pending. True if anything has changed. */
bool vk_credential_guests_set(struct vk_credential_guests *guests, const struct vk_proxy_client *clients, size_t count);
/* NULL unless it has that pod's UID and domain list. Borrowed until the next yield. */
struct vk_credential_guest *vk_credential_guests_find(const struct vk_credential_guests *guests, const char *name,
                                                      const struct cc_pod *pod);
/* Copies the message, and calls on_change if the report differs. */
void vk_credential_guests_report(const struct vk_credential_guests *guests, struct vk_credential_guest *guest,
                                 struct vk_credentials_report report);
/* Asks for its Secrets to be read again, and tells whether they have been. */
void vk_credential_guest_request(struct vk_credential_guest *guest);
bool vk_credential_guest_is_read(const struct vk_credential_guest *guest);

#endif
