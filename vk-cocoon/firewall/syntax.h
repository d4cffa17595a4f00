/* Reads the words and values of nft's syntax, as the renderers write them. Pure. */
#ifndef VK_FIREWALL_SYNTAX_H
#define VK_FIREWALL_SYNTAX_H

#include <stdbool.h>
#include <stdint.h>

/* The text is borrowed. After the first error `rest` is empty, so callers check has_failed once, at the end. */
struct vk_syntax {
    const char *rest;
    bool has_failed;
};
struct vk_word {
    char text[64];
};
/* As the kernel compares it. The bytes after `count` are zero. */
struct vk_value {
    uint8_t bytes[16];
    uint32_t count;
};

/* The numbers are those by which `nft list` knows the type of a set's keys. */
enum vk_value_type {
    VK_VALUE_FAMILY = 2,
    VK_VALUE_INTEGER = 4,
    VK_VALUE_IPV4 = 7,
    VK_VALUE_IPV6 = 8,
    VK_VALUE_MAC = 9,
    VK_VALUE_ETHER_TYPE = 10,
    VK_VALUE_PROTOCOL = 12,
    VK_VALUE_PORT = 13,
    VK_VALUE_TCP_FLAG = 15,
    VK_VALUE_INTERFACE = 20,
    VK_VALUE_LINK_TYPE = 21,
    VK_VALUE_PRIORITY = 23,
    VK_VALUE_UID = 24,
    VK_VALUE_CT_STATE = 26,
    VK_VALUE_CT_DIRECTION = 27,
    VK_VALUE_CT_STATUS = 28,
    VK_VALUE_ICMPV6_TYPE = 29,
    VK_VALUE_CT_LABEL = 30,
    VK_VALUE_PACKET_TYPE = 31,
    VK_VALUE_ADDRESS_TYPE = 38,
    VK_VALUE_BOOLEAN = 39,
    VK_VALUE_INTERFACE_NAME = 41,
};
bool vk_value_is_in_host_order(enum vk_value_type type);

void vk_syntax_fail(struct vk_syntax *syntax);
/* Moves past these whole words or signs if they come next. Spaces are skipped, a newline is not. */
bool vk_syntax_take(struct vk_syntax *syntax, const char *words);
/* These fail unless such a thing comes next. */
void vk_syntax_expect(struct vk_syntax *syntax, const char *words);
struct vk_word vk_syntax_name(struct vk_syntax *syntax);
uint64_t vk_syntax_number(struct vk_syntax *syntax, uint64_t max);
struct vk_value vk_syntax_value(struct vk_syntax *syntax, enum vk_value_type type, uint32_t bytes);

#endif
