#include "network/ip_address.h"

#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>

#include "base/alloc.h"
#include "base/text.h"

#define V4_OFFSET 12
#define V4_BITS 32
#define V6_BITS 128

bool vk_ip_parse(const char *text, struct in6_addr *ret) {
    if (inet_pton(AF_INET6, text, ret) == 1)
        return true;
    *ret = (struct in6_addr){.s6_addr = {[V4_OFFSET - 2] = 0xff, [V4_OFFSET - 1] = 0xff}};
    return inet_pton(AF_INET, text, ret->s6_addr + V4_OFFSET) == 1;
}

const char *vk_ip_format(const struct in6_addr *address, char into[INET6_ADDRSTRLEN]) {
    return IN6_IS_ADDR_V4MAPPED(address) ? inet_ntop(AF_INET, address->s6_addr + V4_OFFSET, into, INET6_ADDRSTRLEN)
                                         : inet_ntop(AF_INET6, address, into, INET6_ADDRSTRLEN);
}

bool vk_ip_is_in(const char *range, const char *ip) {
    char *first cc_cleanup(cc_free_p) = cc_xstrndup(range, strcspn(range, "/"));
    const char *slash = strchr(range, '/');
    int32_t width = strchr(first, ':') ? V6_BITS : V4_BITS, bits = width;
    struct in6_addr network, address;

    if (!vk_ip_parse(first, &network) || !vk_ip_parse(ip, &address) ||
        (slash && !cc_parse_int32(slash + 1, 0, width, &bits)))
        return false;
    for (int bit = 0; bit < V6_BITS - width + bits; bit++) {
        if ((network.s6_addr[bit / 8] ^ address.s6_addr[bit / 8]) & (0x80 >> bit % 8))
            return false;
    }
    return true;
}

int vk_ip_is_local(const char *ip, bool *ret, struct cc_err *err) {
    struct ifaddrs *all = NULL;

    *ret = false;
    if (getifaddrs(&all) != 0)
        return cc_err_errno(err, errno, "list the addresses of the host");
    for (const struct ifaddrs *item = all; item && !*ret; item = item->ifa_next) {
        int family = item->ifa_addr ? item->ifa_addr->sa_family : AF_UNSPEC;
        const void *address = item->ifa_addr;
        char text[INET6_ADDRSTRLEN] = "";

        if (family == AF_INET)
            inet_ntop(family, &((const struct sockaddr_in *)address)->sin_addr, text, sizeof text);
        else if (family == AF_INET6)
            inet_ntop(family, &((const struct sockaddr_in6 *)address)->sin6_addr, text, sizeof text);
        *ret = vk_ip_is_in(text, ip);
    }
    freeifaddrs(all);
    return 0;
}
