#include "credentials/sockets.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <string.h>

#include <linux/inet_diag.h>
#include <linux/sock_diag.h>

#include "aio/io.h"
#include "base/file.h"
#include "firewall/netlink.h"
#include "firewall/proxied.h"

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
                                    .idiag_states = ~(1U << TCP_LISTEN | 1U << TCP_TIME_WAIT | 1U << TCP_CLOSE) &
                                                    ((2U << TCP_CLOSING) - 1),
                                    .id = id};

    vk_netlink_init(request, type, flags, &head, sizeof head);
}

CC_NO_YIELD static void reset_if_matching(void *ctx, struct vk_bytes message) {
    struct scan *scan = ctx;
    struct inet_diag_msg found;
    struct vk_netlink_request request;
    struct cc_err err = {0};

    if (message.count < sizeof found)
        return;
    memcpy(&found, message.data, sizeof found);
    if (found.id.idiag_sport != htons(VK_PROXY_PORT) || found.idiag_timer == TIME_WAIT_TIMER ||
        !cc_addresses_contain(scan->clients, ntohl(found.id.idiag_dst[0])))
        return;
    init_request(&request, SOCK_DESTROY, NLM_F_ACK, found.id);
    if (vk_netlink_call(scan->destroy_fd, &request, NULL, NULL, &err) != 0)
        scan->failure = err;
    /* On older kernels, a socket that its process has closed stays listed, although it has lost its data. */
    else if (found.idiag_inode == 0)
        return;
    scan->found++;
}

/* A listing can skip entries while others are removed, so it is repeated until it finds none. */
static int run_scans(void *clients, struct cc_err *err) {
    int list_fd cc_cleanup(cc_fd_close_p) = -1, destroy_fd cc_cleanup(cc_fd_close_p) = -1;
    struct vk_netlink_request request;

    if (vk_netlink_open(NETLINK_SOCK_DIAG, 0, &list_fd, err) != 0 ||
        vk_netlink_open(NETLINK_SOCK_DIAG, 0, &destroy_fd, err) != 0)
        return err->code;
    struct scan scan = {.clients = clients, .destroy_fd = destroy_fd, .failure.msg = "some remain"};

    init_request(&request, SOCK_DIAG_BY_FAMILY, NLM_F_DUMP,
                 (struct inet_diag_sockid){.idiag_sport = htons(VK_PROXY_PORT)});
    for (int i = 0; i < SCANS_MAX; i++) {
        scan.found = 0;
        int rc = vk_netlink_call(list_fd, &request, reset_if_matching, &scan, err);

        if (rc != 0 || scan.found == 0)
            return rc;
    }
    return cc_err_set(err, CC_IO, "%s", scan.failure.msg);
}

int vk_sockets_reset(const struct cc_addresses *clients, struct cc_err *err) {
    if (clients->count == 0 || cc_work(run_scans, (void *)clients, err) == 0)
        return 0;
    return cc_err_wrap(err, "reset a guest's connections, which needs a kernel with CONFIG_INET_DIAG_DESTROY");
}
