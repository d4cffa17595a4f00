#include "credentials/budget.h"

#include <stdlib.h>

/* The buffers inside the proxy fill only behind a full send queue, so that queue stands for them. This also blames the
 * peer that has stopped reading, and not the one that sends. */
#define SEND_QUEUE_WEIGHT 4

static uint64_t cost_of(const struct vk_socket_use *socket) {
    return (uint64_t)socket->send_bytes * SEND_QUEUE_WEIGHT + socket->receive_bytes;
}

static int descending(uint64_t a, uint64_t b) {
    return (a < b) - (a > b);
}

static int by_peer_and_cost(const void *left, const void *right) {
    const struct vk_socket_use *a = left, *b = right;
    int order = descending(a->id.idiag_dst[0], b->id.idiag_dst[0]);

    return order != 0 ? order : descending(cost_of(b), cost_of(a));
}

static int by_peer_bytes(const void *left, const void *right) {
    const struct vk_socket_use *a = left, *b = right;

    return descending(a->peer_bytes, b->peer_bytes);
}

size_t vk_budget_choose(struct vk_socket_use *sockets, size_t count, uint64_t budget_bytes) {
    uint64_t total = 0;
    size_t chosen = 0;

    for (size_t i = 0; i < count; i++)
        total += cost_of(&sockets[i]);
    if (total <= budget_bytes)
        return 0;
    /* peer_bytes is what the peer still uses once its fuller sockets are gone. */
    qsort(sockets, count, sizeof *sockets, by_peer_and_cost);
    for (size_t i = 0; i < count; i++) {
        sockets[i].peer_bytes = cost_of(&sockets[i]);
        if (i > 0 && sockets[i].id.idiag_dst[0] == sockets[i - 1].id.idiag_dst[0])
            sockets[i].peer_bytes += sockets[i - 1].peer_bytes;
    }
    qsort(sockets, count, sizeof *sockets, by_peer_bytes);
    while (chosen < count && total > budget_bytes)
        total -= cost_of(&sockets[chosen++]);
    return chosen;
}
