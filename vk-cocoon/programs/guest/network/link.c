#include "network/link.h"

#include <errno.h>
#include <net/if_arp.h>
#include <net/route.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "system/io.h"
#include "system/text.h"

static bool control(unsigned long operation, void *argument) {
    int fd CG_AUTO_CLOSE = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    return fd >= 0 && ioctl(fd, operation, argument) == 0;
}

static bool control_link(const char *name, unsigned long operation, struct ifreq *request) {
    return cg_copy(request->ifr_name, IFNAMSIZ, name) && control(operation, request);
}

static int by_index(const void *a, const void *b) {
    return ((const struct cg_link *)a)->index - ((const struct cg_link *)b)->index;
}

struct cg_links cg_links_list(void) {
    struct if_nameindex *all = if_nameindex();
    struct cg_links links = {0};

    for (const struct if_nameindex *one = all; one && one->if_name && links.count < CG_LINKS_MAX; one++) {
        char *device CG_AUTO_FREE = cg_format("/sys/class/net/%s/device", one->if_name);
        struct cg_link *link = &links.items[links.count];
        struct ifreq request = {0};

        if (access(device, F_OK) < 0 || !control_link(one->if_name, SIOCGIFHWADDR, &request))
            continue;
        link->index = (int)one->if_index;
        cg_copy(link->name, sizeof link->name, one->if_name);
        memcpy(&link->mac, request.ifr_hwaddr.sa_data, sizeof link->mac);
        links.count++;
    }
    if (all)
        if_freenameindex(all);
    qsort(links.items, links.count, sizeof *links.items, by_index);
    return links;
}

bool cg_mac_equal(const struct ether_addr *a, const struct ether_addr *b) {
    return memcmp(a, b, sizeof *a) == 0;
}

bool cg_link_find(const struct ether_addr *mac, struct cg_link *ret) {
    struct cg_links links = cg_links_list();

    for (size_t i = links.count; i-- > 0;) {
        if (cg_mac_equal(&links.items[i].mac, mac)) {
            *ret = links.items[i];
            return true;
        }
    }
    errno = ENODEV;
    return false;
}

bool cg_link_set_up(const char *name, bool is_up) {
    struct ifreq request = {0};

    if (!control_link(name, SIOCGIFFLAGS, &request))
        return false;
    request.ifr_flags = (short)(is_up ? request.ifr_flags | IFF_UP : request.ifr_flags & ~IFF_UP);
    return control_link(name, SIOCSIFFLAGS, &request);
}

bool cg_link_set_mac(const char *name, const struct ether_addr *mac) {
    struct ifreq request = {.ifr_hwaddr.sa_family = ARPHRD_ETHER};

    memcpy(request.ifr_hwaddr.sa_data, mac, sizeof *mac);
    return control_link(name, SIOCSIFHWADDR, &request);
}

bool cg_link_set_mtu(const char *name, int bytes) {
    return control_link(name, SIOCSIFMTU, &(struct ifreq){.ifr_mtu = bytes});
}

bool cg_link_rename(const char *name, const char *new_name) {
    struct ifreq request = {0};

    return cg_copy(request.ifr_newname, IFNAMSIZ, new_name) && control_link(name, SIOCSIFNAME, &request);
}

static struct sockaddr socket_address(in_addr_t ip) {
    struct sockaddr_in specific = {.sin_family = AF_INET, .sin_addr = {ip}};
    struct sockaddr generic;

    memcpy(&generic, &specific, sizeof generic);
    return generic;
}

in_addr_t cg_link_ip(const char *name) {
    struct ifreq request = {0};
    struct sockaddr_in address = {0};

    if (control_link(name, SIOCGIFADDR, &request))
        memcpy(&address, &request.ifr_addr, sizeof address);
    return address.sin_addr.s_addr;
}

static bool set_gateway(const char *name, const struct cg_address *address, int metric) {
    char device[IFNAMSIZ] = "";
    struct rtentry any = {.rt_dst = socket_address(0), .rt_genmask = socket_address(0), .rt_dev = device};
    struct rtentry direct = {
        .rt_dst = socket_address(address->gateway), .rt_flags = RTF_UP | RTF_HOST, .rt_dev = device};
    struct rtentry route = any;

    cg_copy(device, sizeof device, name);
    route.rt_gateway = socket_address(address->gateway);
    route.rt_flags = RTF_UP | RTF_GATEWAY;
    route.rt_metric = (short)(metric + 1);
    if (((address->ip ^ address->gateway) & address->mask) && !control(SIOCADDRT, &direct) && errno != EEXIST)
        return false;
    if (!control(SIOCADDRT, &route))
        return errno == EEXIST;
    /* The route is new, so one through an earlier gateway may remain. */
    while (control(SIOCDELRT, &any))
        continue;
    return control(SIOCADDRT, &route);
}

bool cg_link_configure(const char *name, const struct cg_address *address, int metric) {
    struct ifreq ip = {.ifr_addr = socket_address(address->ip)}, mask = {.ifr_addr = socket_address(address->mask)};

    /* A link that comes up with its address announces it to its neighbours. */
    return control_link(name, SIOCSIFADDR, &ip) && (!address->ip || control_link(name, SIOCSIFNETMASK, &mask)) &&
           cg_link_set_up(name, true) && (!address->gateway || set_gateway(name, address, metric));
}
