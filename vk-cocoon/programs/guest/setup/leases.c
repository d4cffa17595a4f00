#include "setup/leases.h"

#include <linux/filter.h>
#include <linux/rtnetlink.h>
#include <netinet/ip.h>
#include <netinet/udp.h>
#include <netpacket/packet.h>
#include <poll.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "network/connections.h"
#include "network/dhcp.h"
#include "setup/etc.h"
#include "system/entropy.h"
#include "system/io.h"

struct client {
    int link; /* its index */
    struct cg_dhcp dhcp;
};
struct leases {
    const struct cg_guest *guest;
    struct client clients[CG_LINKS_MAX];
    size_t count;
    char vm[CG_NAME_BYTES];
    int socket; /* open only during an exchange, since its filter sees every packet */
};

/* An unknown NIC probably replaces a recorded one, so a guest with only static addresses leaves it to `setup`. */
static bool uses_dhcp(const struct cg_nics *nics, const struct ether_addr *mac) {
    bool does_any = nics->count == 0;

    for (size_t i = 0; i < nics->count; i++) {
        if (cg_mac_equal(&nics->items[i].mac, mac))
            return !nics->items[i].address.ip;
        does_any |= !nics->items[i].address.ip;
    }
    return does_any;
}

static const struct client *find_client(const struct leases *leases, const struct cg_link *link) {
    for (size_t i = 0; i < leases->count; i++) {
        if (leases->clients[i].link == link->index && cg_mac_equal(&leases->clients[i].dhcp.mac, &link->mac))
            return &leases->clients[i];
    }
    return NULL;
}

/* In another VM each client starts again, because the server of its new host knows no lease of it. */
static void follow_links(struct leases *leases) {
    struct cg_machine machine;
    int lock CG_AUTO_CLOSE = cg_machine_lock(leases->guest, &machine);

    if (lock < 0)
        return;
    struct cg_links links = cg_links_list();
    struct leases before = *leases;

    leases->count = 0;
    cg_copy(leases->vm, sizeof leases->vm, machine.since_boot.vm);
    for (const struct cg_link *link = links.items; link < links.items + links.count; link++) {
        const struct client *known = find_client(&before, link);
        struct client fresh = {link->index, {.mac = link->mac, .transaction = (uint32_t)cg_random()}};

        if (uses_dhcp(&machine.nics, &link->mac) && (known || cg_link_set_up(link->name, true)))
            leases->clients[leases->count++] = known && cg_equal(before.vm, leases->vm) ? *known : fresh;
    }
}

static void apply(const struct leases *leases, const struct client *client, enum cg_dhcp_change change) {
    if (change == CG_DHCP_UNCHANGED)
        return;
    struct cg_lease lease = change == CG_DHCP_LEASED ? client->dhcp.lease : (struct cg_lease){0};
    struct cg_machine machine;
    struct cg_link link;
    int lock CG_AUTO_CLOSE = cg_machine_lock(leases->guest, &machine);

    /* `setup` may have changed the NIC during the exchange. */
    if (lock < 0 || !cg_link_find(&client->dhcp.mac, &link) || !uses_dhcp(&machine.nics, &link.mac))
        return;
    if (lease.mtu)
        cg_link_set_mtu(link.name, lease.mtu);
    if (lease.resolvers[0])
        cg_etc_set_resolvers(leases->guest, lease.resolvers);
    bool is_new_address = lease.address.ip && lease.address.ip != cg_link_ip(link.name);

    if (!cg_link_configure(link.name, &lease.address, (int)cg_nics_position(&machine.nics, &link.mac)))
        cg_fail("apply the DHCP lease of %s", link.name);
    if (is_new_address)
        cg_connections_review(false);
    cg_etc_set_hosts(leases->guest, &machine);
}

/* A packet socket, since a link without an address can neither choose its source address nor receive unicast. */
static int open_socket(void) {
    struct sock_filter to_client_port[] = {
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, offsetof(struct iphdr, protocol)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, IPPROTO_UDP, 0, 4),
        BPF_STMT(BPF_LDX | BPF_B | BPF_MSH, 0),
        BPF_STMT(BPF_LD | BPF_H | BPF_IND, offsetof(struct udphdr, dest)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, CG_DHCP_CLIENT_PORT, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, CG_DHCP_REPLY_BYTES_MAX),
        BPF_STMT(BPF_RET | BPF_K, 0),
    };
    struct sock_fprog filter = {CG_LENGTH(to_client_port), to_client_port};
    int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, htons(ETH_P_IP));

    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) < 0) {
        cg_fail("open a socket for DHCP");
        cg_close(&fd);
    }
    return fd;
}

/* A packet that cannot be sent is retried like a lost one. */
static void send_request(struct leases *leases, struct client *client) {
    struct sockaddr_ll to = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_IP), .sll_ifindex = client->link, .sll_halen = ETH_ALEN};
    uint8_t packet[CG_DHCP_REQUEST_BYTES];

    memset(to.sll_addr, 0xff, ETH_ALEN);
    apply(leases, client, cg_dhcp_send(&client->dhcp, cg_now_ms(), packet));
    if (leases->socket < 0)
        leases->socket = open_socket();
    sendto(leases->socket, packet, sizeof packet, 0, (struct sockaddr *)&to, sizeof to);
}

/* Returns when the next request is due. */
static int64_t send_requests(struct leases *leases) {
    int64_t next_ms = CG_NEVER;
    bool are_all_bound = true;

    for (struct client *client = leases->clients; client < leases->clients + leases->count; client++) {
        if (client->dhcp.due_ms <= cg_now_ms())
            send_request(leases, client);
        next_ms = MIN(next_ms, client->dhcp.due_ms);
        are_all_bound &= client->dhcp.state == CG_DHCP_BOUND;
    }
    if (are_all_bound)
        cg_close(&leases->socket);
    return next_ms;
}

static void receive_reply(struct leases *leases) {
    uint8_t packet[CG_DHCP_REPLY_BYTES_MAX];
    struct sockaddr_ll from = {0};
    ssize_t bytes =
        recvfrom(leases->socket, packet, sizeof packet, 0, (struct sockaddr *)&from, &(socklen_t){sizeof from});

    for (struct client *client = leases->clients; client < leases->clients + leases->count; client++) {
        if (bytes > 0 && client->link == from.sll_ifindex)
            apply(leases, client, cg_dhcp_receive(&client->dhcp, cg_now_ms(), packet, (size_t)bytes));
    }
}

void cg_leases_serve(const struct cg_guest *guest) {
    struct sockaddr_nl group = {.nl_family = AF_NETLINK, .nl_groups = RTMGRP_LINK};
    int events CG_AUTO_CLOSE = socket(AF_NETLINK, SOCK_RAW | SOCK_CLOEXEC | SOCK_NONBLOCK, NETLINK_ROUTE);
    struct leases leases = {.guest = guest, .socket = -1};

    if (events < 0 || bind(events, (struct sockaddr *)&group, sizeof group) < 0) {
        cg_fail("watch the network interfaces");
        return;
    }
    follow_links(&leases);
    for (;;) {
        int64_t next_ms = send_requests(&leases);
        struct pollfd fds[] = {{leases.socket, POLLIN, 0}, {events, POLLIN, 0}, {guest->wake_dhcp, POLLIN, 0}};

        poll(fds, CG_LENGTH(fds), cg_ms_until(next_ms));
        if (fds[0].revents)
            receive_reply(&leases);
        if (fds[1].revents || fds[2].revents) {
            eventfd_read(guest->wake_dhcp, &(eventfd_t){0});
            while (recv(events, &(char){0}, 1, 0) > 0)
                continue;
            follow_links(&leases);
        }
    }
}
