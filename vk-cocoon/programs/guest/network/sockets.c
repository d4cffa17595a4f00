/* When `setup` finds itself in a new VM, it configures the NICs and then aborts the connections that have ended with
 * `SOCK_DESTROY`. In that order, no reset leaves with the address of a fork's source. If connections within the
 * guest use the old address, it stays on `lo` without its local route. Rules with priority 1 and table 199 deliver
 * only those connections' packets to it, so the guest still reaches the address's new owner. */
#include "network/sockets.h"

#include <errno.h>
#include <glob.h>
#include <ifaddrs.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "network/former.h"
#include "network/netlink.h"
#include "system/io.h"
#include "system/text.h"

#define OWN_NAMESPACE "/proc/self/ns/net"
/* UDP uses these states too: a socket without a peer is in TCP_CLOSE. */
#define CONNECTED_STATES                                                                                               \
    (1U << TCP_ESTABLISHED | 1U << TCP_SYN_SENT | 1U << TCP_SYN_RECV | 1U << TCP_FIN_WAIT1 | 1U << TCP_FIN_WAIT2 |     \
     1U << TCP_CLOSE_WAIT | 1U << TCP_LAST_ACK | 1U << TCP_CLOSING)

/* Makes space for one more item. The capacity is the next power of two. */
static void *grow(void *items, size_t count, size_t item_bytes) {
    return count & (count - 1) ? items : cg_resize(items, (count ? 2 * count : 1) * item_bytes);
}

static struct in6_addr address_of(int family, const void *bytes) {
    struct in6_addr address = {.s6_addr = {[10] = 0xff, [11] = 0xff}};

    if (family == AF_INET)
        memcpy(&address.s6_addr32[3], bytes, sizeof(in_addr_t));
    else
        memcpy(&address, bytes, sizeof address);
    return address;
}

static bool add_addresses(struct cg_sockets *sockets) {
    struct ifaddrs *all;

    if (getifaddrs(&all) < 0)
        return false;
    for (const struct ifaddrs *one = all; one; one = one->ifa_next) {
        struct cg_addresses *list = cg_equal(one->ifa_name, CG_FORMER_LABEL) ? &sockets->former : &sockets->present;
        int family = one->ifa_addr ? one->ifa_addr->sa_family : AF_UNSPEC;
        size_t offset =
            family == AF_INET ? offsetof(struct sockaddr_in, sin_addr) : offsetof(struct sockaddr_in6, sin6_addr);

        if (family != AF_INET && family != AF_INET6)
            continue;
        list->items = grow(list->items, list->count, sizeof *list->items);
        list->items[list->count++] = address_of(family, (const char *)one->ifa_addr + offset);
    }
    freeifaddrs(all);
    return true;
}

struct dump {
    struct cg_sockets *sockets;
    int diag;
    struct inet_diag_req_v2 request;
};

static void add_socket(const void *payload, size_t bytes, void *context) {
    const struct inet_diag_msg *found = payload;
    const struct dump *dump = context;
    struct cg_sockets *sockets = dump->sockets;

    if (bytes < sizeof *found)
        return;
    struct cg_socket socket = {.flow = {.local = address_of(found->idiag_family, found->id.idiag_src),
                                        .peer = address_of(found->idiag_family, found->id.idiag_dst),
                                        .local_port = found->id.idiag_sport,
                                        .peer_port = found->id.idiag_dport,
                                        .protocol = dump->request.sdiag_protocol},
                               .diag = dump->diag,
                               .handle = dump->request};

    socket.handle.id = found->id;
    sockets->items = grow(sockets->items, sockets->count, sizeof socket);
    sockets->items[sockets->count++] = socket;
}

static bool add_present_namespace(struct cg_sockets *sockets) {
    static const uint8_t kinds[][2] = {
        {AF_INET, IPPROTO_TCP}, {AF_INET6, IPPROTO_TCP}, {AF_INET, IPPROTO_UDP}, {AF_INET6, IPPROTO_UDP}};
    int diag = cg_netlink_open(NETLINK_SOCK_DIAG);

    if (diag < 0)
        return false;
    sockets->diags = grow(sockets->diags, sockets->namespace_count, sizeof diag);
    sockets->diags[sockets->namespace_count++] = diag;
    for (size_t i = 0; i < CG_LENGTH(kinds); i++) {
        struct dump dump = {
            sockets,
            diag,
            {.sdiag_family = kinds[i][0], .sdiag_protocol = kinds[i][1], .idiag_states = CONNECTED_STATES}};

        if (!cg_netlink_dump(diag, SOCK_DIAG_BY_FAMILY, &dump.request, sizeof dump.request, add_socket, &dump))
            return false;
    }
    return add_addresses(sockets);
}

/* Returns whether the namespace at `path` is new in `seen`. */
static bool note_namespace(const char *path, ino_t *seen, size_t *count) {
    struct stat status;

    if (stat(path, &status) < 0)
        return false;
    for (size_t i = 0; i < *count; i++) {
        if (seen[i] == status.st_ino)
            return false;
    }
    seen[(*count)++] = status.st_ino;
    return true;
}

/* A namespace that cannot be entered has ended meanwhile. */
static bool add_other_namespaces(struct cg_sockets *sockets) {
    int own CG_AUTO_CLOSE = open(OWN_NAMESPACE, O_RDONLY | O_CLOEXEC);
    glob_t paths = {0};
    size_t count = 0;
    bool is_ok = true;

    if (own < 0)
        return false;
    glob("{/proc/[0-9]*/ns/net,/run/netns/*}", GLOB_BRACE | GLOB_NOSORT, NULL, &paths);
    ino_t *seen CG_AUTO_FREE = cg_resize(NULL, (paths.gl_pathc + 1) * sizeof *seen);

    note_namespace(OWN_NAMESPACE, seen, &count);
    for (size_t i = 0; is_ok && i < paths.gl_pathc; i++) {
        if (!note_namespace(paths.gl_pathv[i], seen, &count))
            continue;
        int other CG_AUTO_CLOSE = open(paths.gl_pathv[i], O_RDONLY | O_CLOEXEC | O_NONBLOCK);

        if (other < 0 || setns(other, CLONE_NEWNET) < 0) {
            count--;
            continue;
        }
        is_ok = add_present_namespace(sockets);
        /* The caller would go on to configure a container's interfaces. */
        if (setns(own, CLONE_NEWNET) < 0)
            abort();
    }
    globfree(&paths);
    return is_ok;
}

/* A socket begins with its flow, which has no padding. */
static int by_flow(const void *a, const void *b) {
    return memcmp(a, b, sizeof(struct cg_flow));
}

static int by_address(const void *a, const void *b) {
    return memcmp(a, b, sizeof(struct in6_addr));
}

bool cg_sockets_list(struct cg_sockets *ret) {
    *ret = (struct cg_sockets){0};
    bool is_ok = (add_present_namespace(ret) && add_other_namespaces(ret)) || cg_fail("list the guest's sockets");

    if (ret->items)
        qsort(ret->items, ret->count, sizeof *ret->items, by_flow);
    if (ret->present.items)
        qsort(ret->present.items, ret->present.count, sizeof *ret->present.items, by_address);
    return is_ok;
}

void cg_sockets_done(struct cg_sockets *sockets) {
    for (size_t i = 0; i < sockets->namespace_count; i++)
        cg_close(&sockets->diags[i]);
    free(sockets->diags);
    free(sockets->items);
    free(sockets->present.items);
    free(sockets->former.items);
}

bool cg_sockets_have_flow(const struct cg_sockets *sockets, const struct cg_flow *flow) {
    return sockets->items && bsearch(flow, sockets->items, sockets->count, sizeof *sockets->items, by_flow);
}

bool cg_sockets_have_address(const struct cg_sockets *sockets, const struct in6_addr *address) {
    const struct cg_addresses *list = &sockets->present;

    return (IN6_IS_ADDR_V4MAPPED(address) && address->s6_addr[12] == IN_LOOPBACKNET) ||
           (list->items && bsearch(address, list->items, list->count, sizeof *address, by_address));
}

bool cg_socket_abort(const struct cg_socket *socket) {
    return cg_netlink_call(socket->diag, SOCK_DESTROY, 0, &socket->handle, sizeof socket->handle) || errno == ENOENT ||
           errno == ESTALE;
}
