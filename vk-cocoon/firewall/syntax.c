#include "firewall/syntax.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <linux/if_packet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/rtnetlink.h>
#include <netinet/ether.h>
#include <netinet/icmp6.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>

#include "base/attributes.h"

#define LOOPBACK_INDEX 1

static const struct {
    const char *name;
    enum vk_value_type type;
    uint32_t number;
} symbols[] = {
    {"ipv4", VK_VALUE_FAMILY, NFPROTO_IPV4},
    {"ipv6", VK_VALUE_FAMILY, NFPROTO_IPV6},
    {"ip", VK_VALUE_ETHER_TYPE, ETH_P_IP},
    {"ip6", VK_VALUE_ETHER_TYPE, ETH_P_IPV6},
    {"arp", VK_VALUE_ETHER_TYPE, ETH_P_ARP},
    {"tcp", VK_VALUE_PROTOCOL, IPPROTO_TCP},
    {"udp", VK_VALUE_PROTOCOL, IPPROTO_UDP},
    {"icmp", VK_VALUE_PROTOCOL, IPPROTO_ICMP},
    {"ipv6-icmp", VK_VALUE_PROTOCOL, IPPROTO_ICMPV6},
    {"syn", VK_VALUE_TCP_FLAG, TH_SYN},
    {"fin", VK_VALUE_TCP_FLAG, TH_FIN},
    {"urg", VK_VALUE_TCP_FLAG, TH_URG},
    {"rst", VK_VALUE_TCP_FLAG, TH_RST},
    {"lo", VK_VALUE_INTERFACE, LOOPBACK_INDEX},
    {"ether", VK_VALUE_LINK_TYPE, ARPHRD_ETHER},
    {"established", VK_VALUE_CT_STATE, NF_CT_STATE_BIT(IP_CT_ESTABLISHED)},
    {"related", VK_VALUE_CT_STATE, NF_CT_STATE_BIT(IP_CT_RELATED)},
    {"new", VK_VALUE_CT_STATE, NF_CT_STATE_BIT(IP_CT_NEW)},
    {"reply", VK_VALUE_CT_DIRECTION, IP_CT_DIR_REPLY},
    {"confirmed", VK_VALUE_CT_STATUS, IPS_CONFIRMED},
    {"dnat", VK_VALUE_CT_STATUS, IPS_DST_NAT},
    {"nd-router-advert", VK_VALUE_ICMPV6_TYPE, ND_ROUTER_ADVERT},
    {"nd-neighbor-solicit", VK_VALUE_ICMPV6_TYPE, ND_NEIGHBOR_SOLICIT},
    {"nd-neighbor-advert", VK_VALUE_ICMPV6_TYPE, ND_NEIGHBOR_ADVERT},
    {"nd-redirect", VK_VALUE_ICMPV6_TYPE, ND_REDIRECT},
    {"multicast", VK_VALUE_PACKET_TYPE, PACKET_MULTICAST},
    {"local", VK_VALUE_ADDRESS_TYPE, RTN_LOCAL},
    {"exists", VK_VALUE_BOOLEAN, 1},
};

bool vk_value_is_in_host_order(enum vk_value_type type) {
    return type == VK_VALUE_INTERFACE || type == VK_VALUE_LINK_TYPE || type == VK_VALUE_PRIORITY ||
           type == VK_VALUE_CT_STATE || type == VK_VALUE_CT_STATUS || type == VK_VALUE_ADDRESS_TYPE ||
           type == VK_VALUE_INTERFACE_NAME || type == VK_VALUE_UID;
}

void vk_syntax_fail(struct vk_syntax *syntax) {
    *syntax = (struct vk_syntax){.rest = "", .has_failed = true};
}

static bool is_of_name(char letter) {
    return isalnum((unsigned char)letter) || letter == '_';
}

static void advance(struct vk_syntax *syntax, size_t count) {
    syntax->rest += count;
    while (*syntax->rest == ' ')
        syntax->rest++;
}

bool vk_syntax_take(struct vk_syntax *syntax, const char *words) {
    if (*syntax->rest != *words)
        return false;
    size_t length = strlen(words);

    if (strncmp(syntax->rest, words, length) != 0 ||
        (is_of_name(words[length - 1]) && is_of_name(syntax->rest[length])))
        return false;
    advance(syntax, length);
    return true;
}

void vk_syntax_expect(struct vk_syntax *syntax, const char *words) {
    if (!vk_syntax_take(syntax, words))
        vk_syntax_fail(syntax);
}

static struct vk_word word_until(struct vk_syntax *syntax, const char *ends) {
    size_t length = strcspn(syntax->rest, ends);
    struct vk_word word = {""};

    if (length == 0 || length >= sizeof word.text) {
        vk_syntax_fail(syntax);
        return word;
    }
    memcpy(word.text, syntax->rest, length);
    advance(syntax, length);
    return word;
}

struct vk_word vk_syntax_name(struct vk_syntax *syntax) {
    return word_until(syntax, " ,;-\n");
}

static uint64_t number_in_base(struct vk_syntax *syntax, int base, uint64_t max) {
    char *end;

    errno = 0;
    uint64_t number = strtoull(syntax->rest, &end, base);

    if (!isxdigit((unsigned char)*syntax->rest) || end == syntax->rest || errno != 0 || number > max) {
        vk_syntax_fail(syntax);
        return 0;
    }
    advance(syntax, (size_t)(end - syntax->rest));
    return number;
}

uint64_t vk_syntax_number(struct vk_syntax *syntax, uint64_t max) {
    return number_in_base(syntax, 0, max);
}

static uint64_t integer_of(struct vk_syntax *syntax, enum vk_value_type type, uint32_t bytes) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(symbols); i++) {
        if (symbols[i].type == type && vk_syntax_take(syntax, symbols[i].name))
            return symbols[i].number;
    }
    if (type != VK_VALUE_PRIORITY)
        return vk_syntax_number(syntax, bytes < sizeof(uint64_t) ? (UINT64_C(1) << 8 * bytes) - 1 : UINT64_MAX);
    uint64_t major = number_in_base(syntax, 16, UINT16_MAX);

    vk_syntax_expect(syntax, ":");
    return major << 16 | number_in_base(syntax, 16, UINT16_MAX);
}

static bool read_quoted(struct vk_syntax *syntax, struct vk_value *value) {
    vk_syntax_expect(syntax, "\"");
    struct vk_word word = word_until(syntax, "\"*\n");

    memcpy(value->bytes, word.text, sizeof value->bytes);
    return vk_syntax_take(syntax, "\"") && strlen(word.text) < sizeof value->bytes;
}

struct vk_value vk_syntax_value(struct vk_syntax *syntax, enum vk_value_type type, uint32_t bytes) {
    struct vk_value value = {.count = bytes};
    bool is_valid = true;

    if (type == VK_VALUE_IPV4 || type == VK_VALUE_IPV6) {
        is_valid = inet_pton(type == VK_VALUE_IPV4 ? AF_INET : AF_INET6, vk_syntax_name(syntax).text, value.bytes) == 1;
    } else if (type == VK_VALUE_MAC) {
        is_valid = ether_aton_r(vk_syntax_name(syntax).text, (struct ether_addr *)value.bytes) != NULL;
    } else if (type == VK_VALUE_CT_LABEL) {
        uint64_t bit = vk_syntax_number(syntax, 8 * sizeof value.bytes - 1);

        value.bytes[bit / 8] = (uint8_t)(1U << bit % 8);
    } else if (type == VK_VALUE_INTERFACE_NAME) {
        is_valid = read_quoted(syntax, &value);
    } else {
        bool is_little_endian = vk_value_is_in_host_order(type) && BYTE_ORDER == LITTLE_ENDIAN;
        uint64_t number = integer_of(syntax, type, bytes);

        for (uint32_t i = 0; i < bytes; i++, number >>= 8)
            value.bytes[is_little_endian ? i : bytes - 1 - i] = (uint8_t)number;
    }
    if (!is_valid)
        vk_syntax_fail(syntax);
    return value;
}
