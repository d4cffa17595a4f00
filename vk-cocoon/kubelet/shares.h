/* Divides a limited number of things, such as sessions, so that one namespace cannot take them all. */
#ifndef VK_KUBELET_SHARES_H
#define VK_KUBELET_SHARES_H

#include "base/json.h"

/* A namespace gets one more only while it has less than so many times what is free: alone, seven eighths. */
#define VK_SHARE_FACTOR 7

/* Initialize `free` to the total. It owns no memory while nothing is taken. */
struct vk_shares {
    int64_t free;
    json_t *taken; /* counts, by namespace */
};

/* False when the namespace has its share. */
CC_MUST_USE bool vk_shares_take(struct vk_shares *shares, const char *namespace);
void vk_shares_release(struct vk_shares *shares, const char *namespace);

#endif
