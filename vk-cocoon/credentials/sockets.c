#include "credentials/sockets.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "credentials/budget.h"
#include "firewall/netlink.h"
#include "firewall/proxied.h"
#include "meta/egress.h"

#define TIME_WAIT_TIMER 3 /* such a socket has no data and no owner, whatever state it shows */
#define SCANS_MAX 8

struct scan {
    const struct cc_addresses *clients;
    int destroy_fd;
    size_t found;
    struct cc_err failure;
};

static void init_request(struct vk_netlink_request *request, uint16_t type, uint16_t flags,
                         struct inet_diag_sockid id) {
    struct inet_diag_req_v2 head = {.sdiag_family = AF_INET,
                                    .sdiag_protocol = IPPROTO_TCP,
                                    .idiag_ext = 1U << (INET_DIAG_MEMINFO - 1),
                                    .idiag_states = ~(1U << TCP_LISTEN | 1U << TCP_TIME_WAIT | 1U << TCP_CLOSE) &
                                                    ((2U << TCP_CLOSING) - 1),
                                    .id = id};

    vk_netlink_init(request, type, flags, &head, sizeof head);
}

/* The id has the socket's cookie, so a later socket with the same ports is safe. */
static int destroy(int fd, struct inet_diag_sockid id, struct cc_err *err) {
    struct vk_netlink_request request;

    init_request(&request, SOCK_DESTROY, NLM_F_ACK, id);
    return vk_netlink_call(fd, &request, NULL, NULL, err);
}

/* port: the local one; 0 = any. */
static int list(int fd, uint16_t port, vk_netlink_fn fn, void *ctx, struct cc_err *err) {
    struct vk_netlink_request request;

    init_request(&request, SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, (struct inet_diag_sockid){.idiag_sport = htons(port)});
    return vk_netlink_call(fd, &request, fn, ctx, err);
}

/* No socket has the empty id. */
bool vk_sockets_can_reset(void) {
    int fd cc_cleanup(cc_fd_close_p) = -1;
    struct cc_err err = {0};

    return vk_netlink_open(NETLINK_SOCK_DIAG, 0, &fd, &err) == 0 && list(fd, VK_PROXY_PORT, NULL, NULL, &err) == 0 &&
           destroy(fd, (struct inet_diag_sockid){0}, &err) == CC_NOT_FOUND;
}

CC_NO_YIELD static void reset_if_matching(void *ctx, struct vk_bytes message) {
    struct scan *scan = ctx;
    struct inet_diag_msg found;
    struct cc_err err = {0};

    if (message.count < sizeof found)
        return;
    memcpy(&found, message.data, sizeof found);
    if (found.id.idiag_sport != htons(VK_PROXY_PORT) || found.idiag_timer == TIME_WAIT_TIMER ||
        !cc_addresses_contain(scan->clients, ntohl(found.id.idiag_dst[0])))
        return;
    if (destroy(scan->destroy_fd, found.id, &err) != 0)
        scan->failure = err;
    /* On older kernels, a socket that its process has closed stays listed, although it has lost its data. */
    else if (found.idiag_inode == 0)
        return;
    scan->found++;
}

/* A listing can skip entries while others are removed, and a socket can change or end before its turn. So only
 * a listing that finds none counts as success. */
static int run_scans(void *clients, struct cc_err *err) {
    int list_fd cc_cleanup(cc_fd_close_p) = -1, destroy_fd cc_cleanup(cc_fd_close_p) = -1;

    if (vk_netlink_open(NETLINK_SOCK_DIAG, 0, &list_fd, err) != 0 ||
        vk_netlink_open(NETLINK_SOCK_DIAG, 0, &destroy_fd, err) != 0)
        return err->code;
    struct scan scan = {.clients = clients, .destroy_fd = destroy_fd, .failure.msg = "some remain"};

    for (int i = 0; i < SCANS_MAX; i++) {
        scan.found = 0;
        int rc = list(list_fd, VK_PROXY_PORT, reset_if_matching, &scan, err);

        if (rc != 0 || scan.found == 0)
            return rc;
    }
    return cc_err_set(err, CC_IO, "%s", scan.failure.msg);
}

int vk_sockets_reset(const struct cc_addresses *clients, struct cc_err *err) {
    if (clients->count == 0 || cc_work(run_scans, (void *)clients, err) == 0)
        return 0;
    return cc_err_wrap(err, "reset a guest's connections");
}

struct uses {
    struct vk_socket_use *items;
    size_t count, capacity;
};

CC_NO_YIELD static void note_use(void *ctx, struct vk_bytes message) {
    struct uses *uses = ctx;
    struct inet_diag_msg found;
    struct inet_diag_meminfo memory;
    struct vk_bytes attribute = vk_netlink_find(vk_netlink_attributes(message, sizeof found), INET_DIAG_MEMINFO);

    if (message.count < sizeof found || attribute.count < sizeof memory)
        return;
    memcpy(&found, message.data, sizeof found);
    memcpy(&memory, attribute.data, sizeof memory);
    /* A socket that is closed or not yet accepted may show no user. */
    bool may_be_orphan = found.idiag_inode == 0 && (found.id.idiag_sport == htons(VK_PROXY_PORT) ||
                                                    found.id.idiag_dport == htons(CC_EGRESS_DEFAULT_PORT));

    if (found.idiag_uid != VK_PROXY_UID && !may_be_orphan)
        return;
    if (uses->count == uses->capacity) {
        uses->capacity = uses->capacity * 2 + 64;
        uses->items = cc_xrealloc(uses->items, uses->capacity * sizeof *uses->items);
    }
    uses->items[uses->count++] = (struct vk_socket_use){found.id, memory.idiag_wmem, memory.idiag_rmem, 0};
}

static int run_budget(void *ctx, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = -1;
    struct uses uses = {0};
    size_t *count = ctx;
    int rc = vk_netlink_open(NETLINK_SOCK_DIAG, 0, &fd, err);

    if (rc == 0)
        rc = list(fd, 0, note_use, &uses, err);
    *count = vk_budget_choose(uses.items, uses.count, VK_BUDGET_BYTES);
    for (size_t i = 0; i < *count && i < uses.count; i++)
        cc_ignore(destroy(fd, uses.items[i].id, &(struct cc_err){0}), "it has ended by itself");
    free(uses.items);
    return rc;
}

int vk_sockets_enforce_budget(size_t *ret_count, struct cc_err *err) {
    return cc_work(run_budget, ret_count, err);
}
