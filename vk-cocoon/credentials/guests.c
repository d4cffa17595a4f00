#include "credentials/guests.h"

#include "base/alloc.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"

const struct vk_credentials_report vk_credentials_pending = {CC_CREDENTIALS_PENDING,
                                                             "the node is loading the credentials"};

static struct vk_credential_guest *find(const struct vk_credential_guests *guests, const char *name) {
    struct vk_credential_guest *guest = NULL;

    HASH_FIND_STR(guests->first, name, guest);
    return guest;
}

static bool has_pod(const struct vk_credential_guest *guest, const struct cc_pod *pod) {
    return guest->pod && cc_text_equal(guest->pod->base.meta.uid, pod->base.meta.uid) &&
           cc_text_equal(cc_pod_annotation(guest->pod, CC_KEY_EGRESS), cc_pod_annotation(pod, CC_KEY_EGRESS));
}

struct vk_credential_guest *vk_credential_guests_find(const struct vk_credential_guests *guests, const char *name,
                                                      const struct cc_pod *pod) {
    struct vk_credential_guest *guest = find(guests, name);

    return guest && has_pod(guest, pod) ? guest : NULL;
}

void vk_credential_guests_report(const struct vk_credential_guests *guests, struct vk_credential_guest *guest,
                                 struct vk_credentials_report report) {
    if (cc_text_equal(guest->reason, report.reason) && cc_text_equal(guest->message, report.message))
        return;
    free(guest->message);
    guest->reason = report.reason;
    guest->message = cc_xstrdup(report.message);
    if (guests->on_change)
        guests->on_change(guests->change_ctx, guest->pod);
}

void vk_credential_guest_request(struct vk_credential_guest *guest) {
    for (size_t i = 0; i < guest->secret_count; i++)
        guest->requests[i] = vk_secret_request(guest->secrets[i]);
}

bool vk_credential_guest_is_read(const struct vk_credential_guest *guest) {
    for (size_t i = 0; i < guest->secret_count; i++) {
        if (!vk_secret_is_read(guest->secrets[i], guest->requests[i]))
            return false;
    }
    return true;
}

static void release_pod(struct vk_credential_guest *guest) {
    for (size_t i = 0; i < guest->secret_count; i++)
        vk_secret_release(guest->secrets[i]);
    cc_arena_done(&guest->arena);
    cc_pod_unref(guest->pod);
}

/* The old Secrets are released last, so that those which it still names keep their values. */
static void set_pod(struct vk_secrets *secrets, struct vk_credential_guest *guest, const struct cc_pod *pod) {
    struct vk_credential_guest old = *guest;

    guest->pod = cc_pod_ref(pod);
    guest->arena = (struct cc_arena){0};
    guest->secret_count = 0;
    guest->was_read = false;
    cc_ignore(cc_egress_parse(cc_pod_annotation(pod, CC_KEY_EGRESS), &guest->arena, &guest->egress, NULL),
              "an invalid entry allows nothing");
    for (size_t i = 0; i < guest->egress.count; i++) {
        const char *name = guest->egress.domains[i].secret_name;

        if (name)
            guest->secrets[guest->secret_count++] = vk_secret_acquire(secrets, pod->base.meta.namespace, name);
    }
    vk_credential_guest_request(guest);
    release_pod(&old);
}

/* True if it has changed. */
static bool put(struct vk_credential_guests *guests, const struct vk_proxy_client *client) {
    struct vk_credential_guest *guest = find(guests, client->name);

    if (!guest) {
        guest = CC_NEW(struct vk_credential_guest);
        guest->name = cc_xstrdup(client->name);
        HASH_ADD_KEYPTR(hh, guests->first, guest->name, strlen(guest->name), guest);
    }
    guest->listed = guests->round;
    if (!has_pod(guest, client->pod))
        set_pod(guests->secrets, guest, client->pod);
    else if (guest->ticket == client->ticket && cc_text_equal(guest->problem, client->problem))
        return false;
    free(guest->problem);
    cc_addresses_unref(guest->addresses);
    guest->problem = client->problem ? cc_xstrdup(client->problem) : NULL;
    guest->addresses = cc_addresses_ref(client->addresses);
    guest->ticket = client->ticket;
    guest->planned.reason = NULL;
    vk_credential_guests_report(guests, guest, vk_credentials_pending);
    return true;
}

bool vk_credential_guests_set(struct vk_credential_guests *guests, const struct vk_proxy_client *clients,
                              size_t count) {
    struct vk_credential_guest *guest, *next;
    bool has_changed = false;

    guests->round++;
    for (size_t i = 0; i < count; i++)
        has_changed |= put(guests, &clients[i]);
    HASH_ITER (hh, guests->first, guest, next) {
        if (guest->listed == guests->round)
            continue;
        /* NOLINTNEXTLINE(clang-analyzer-*): the analyzer cannot follow the links of uthash */
        HASH_DEL(guests->first, guest);
        release_pod(guest);
        cc_addresses_unref(guest->addresses);
        free(guest->name);
        free(guest->problem);
        free(guest->message);
        free(guest);
        has_changed = true;
    }
    return has_changed;
}
