#include "kubelet/shares.h"

#include "base/alloc.h"

static void add(struct vk_shares *shares, const char *namespace, int64_t change) {
    int64_t count = cc_json_int(shares->taken, namespace, 0) + change;

    shares->free -= change;
    if (!shares->taken)
        shares->taken = json_object();
    /* The name comes from a request's path, and need not be UTF-8. */
    if (count > 0)
        json_object_set_new_nocheck(shares->taken, namespace, json_integer(count));
    else
        json_object_del(shares->taken, namespace);
    if (json_object_size(shares->taken) == 0)
        json_decref(cc_take(shares->taken));
}

bool vk_shares_take(struct vk_shares *shares, const char *namespace) {
    if (cc_json_int(shares->taken, namespace, 0) >= VK_SHARE_FACTOR * shares->free)
        return false;
    add(shares, namespace, 1);
    return true;
}

void vk_shares_release(struct vk_shares *shares, const char *namespace) {
    add(shares, namespace, -1);
}
