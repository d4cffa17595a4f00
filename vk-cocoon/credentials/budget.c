/* Names with a credential use HTTP/1.1, because the streams of HTTP/2 would multiply each connection's buffers and
 * server connections. The kernel's buffers have fixed sizes. If they grew, another guest's fast transfer could be the
 * fullest connection to a server, and be reset. In HAProxy 2.6, an idle connection takes 57 KiB, and one that is
 * stalled in both directions about 1 MiB, including the kernel's buffers.
 *
 * A stalled connection can outlive both peers: HAProxy acts on the failure of a socket only after it has forwarded what
 * it read from that socket, and here each side waits for the other. In 2.6, `shutdown session` waits too, so only the
 * proxy's timeouts end it, within about ten minutes. A server that is still connected can keep it longer: by reading
 * the remaining data slowly, or for an hour by not responding to a guest that has sent more than one request. Until
 * then it counts against its pod and namespace, also after the pod has a new ticket or is deleted. The kernel does not
 * list sockets that were reset, so the limit on waiting data misses their buffers. The proxy's memory limit allows for
 * both.
 *
 * `STALLS=1 make unit ONLY=node/test_credentials_proxy`, as root, also tests the limit on waiting data, these timeouts,
 * and the namespaces' shares at their full size. */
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
