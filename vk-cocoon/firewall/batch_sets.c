/* Sets, maps and their elements. */
#include <arpa/inet.h>
#include <linux/netfilter/nf_tables.h>
#include <net/ethernet.h>
#include <string.h>

#include "firewall/batch.h"

#define ELEMENTS_PER_MESSAGE 256
#define TYPE_BITS 6 /* of each part in the type of a concatenation */
#define NOTE_KEY_ORDER 0
enum { HOST_ORDER = 1, NETWORK_ORDER = 2 };

static struct nlmsghdr *begin_set(const struct vk_batch *batch, uint16_t type, const char *name) {
    vk_batch_begin(batch, batch->message, type, type == NFT_MSG_NEWSET ? NLM_F_CREATE : 0);
    mnl_attr_put_strz(batch->message, NFTA_SET_TABLE, batch->table.text);
    mnl_attr_put_strz(batch->message, NFTA_SET_NAME, name);
    return batch->message;
}

/* The kernel does not read the user data. `nft list` finds the keys' byte order there, as type, length and value. */
static void set_key_type(struct nlmsghdr *set, struct vk_key_type key) {
    uint32_t order = vk_value_is_in_host_order(key.type) ? HOST_ORDER : NETWORK_ORDER;
    uint8_t note[2 + sizeof order] = {NOTE_KEY_ORDER, sizeof order};

    memcpy(note + 2, &order, sizeof order);
    mnl_attr_put(set, NFTA_SET_USERDATA, sizeof note, note);
    vk_batch_put_number(set, NFTA_SET_KEY_TYPE, key.type);
    vk_batch_put_number(set, NFTA_SET_KEY_LEN, key.bytes);
}

static void read_declaration(struct vk_batch *batch, struct nlmsghdr *set) {
    struct vk_syntax *syntax = &batch->syntax;

    vk_syntax_expect(syntax, "{ typeof");
    struct vk_key_type key = vk_batch_key_type(batch);

    vk_batch_put_number(set, NFTA_SET_ID, ++batch->sets);
    uint32_t type = key.type, bytes = NLMSG_ALIGN(key.bytes), parts = 1;

    for (; parts < VK_KEY_PARTS_MAX && vk_syntax_take(syntax, "."); parts++) {
        struct vk_key_type next = vk_batch_key_type(batch);

        type = type << TYPE_BITS | next.type;
        bytes += NLMSG_ALIGN(next.bytes);
    }
    if (parts > 1) {
        vk_batch_put_number(set, NFTA_SET_KEY_TYPE, type);
        vk_batch_put_number(set, NFTA_SET_KEY_LEN, bytes);
    } else {
        set_key_type(set, key);
    }
    if (vk_syntax_take(syntax, ": verdict")) {
        vk_batch_put_number(set, NFTA_SET_FLAGS, NFT_SET_MAP);
        vk_batch_put_number(set, NFTA_SET_DATA_TYPE, NFT_DATA_VERDICT);
    } else if (vk_syntax_take(syntax, "; flags interval")) {
        vk_batch_put_number(set, NFTA_SET_FLAGS, NFT_SET_INTERVAL);
        cc_strlist_add(&batch->sets_of_ranges, &batch->arena, cc_arena_strdup(&batch->arena, batch->name.text));
    } else if (vk_syntax_take(syntax, "; flags timeout")) {
        vk_batch_put_number(set, NFTA_SET_FLAGS, NFT_SET_TIMEOUT);
    } else if (vk_syntax_take(syntax, "; flags dynamic,timeout; timeout")) {
        vk_batch_put_number(set, NFTA_SET_FLAGS, NFT_SET_EVAL | NFT_SET_TIMEOUT);
        mnl_attr_put_u64(set, NFTA_SET_TIMEOUT, htobe64(vk_syntax_number(syntax, UINT32_MAX) * 1000));
        vk_syntax_expect(syntax, "s");
    } else if (vk_syntax_take(syntax, "; limit rate")) {
        struct nlattr *limit = mnl_attr_nest_start(set, NFTA_SET_EXPR);

        mnl_attr_put_strz(set, NFTA_EXPR_NAME, "limit");
        struct nlattr *data = mnl_attr_nest_start(set, NFTA_EXPR_DATA);

        vk_batch_put_limit(set, syntax);
        mnl_attr_nest_end(set, data);
        mnl_attr_nest_end(set, limit);
    } else if (vk_syntax_take(syntax, "; counter")) {
        struct nlattr *counter = mnl_attr_nest_start(set, NFTA_SET_EXPR);

        mnl_attr_put_strz(set, NFTA_EXPR_NAME, "counter");
        mnl_attr_nest_end(set, counter);
    }
    vk_syntax_expect(syntax, "; }");
}

void vk_batch_set(struct vk_batch *batch, uint16_t type) {
    struct nlmsghdr *set = begin_set(batch, type, batch->name.text);

    if (type == NFT_MSG_NEWSET)
        read_declaration(batch, set);
    vk_batch_append(batch, set);
}

static struct nlmsghdr *begin_elements(const struct vk_batch *batch, uint16_t type, const char *name) {
    vk_batch_begin(batch, batch->message, type, type == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0);
    mnl_attr_put_strz(batch->message, NFTA_SET_ELEM_LIST_TABLE, batch->table.text);
    mnl_attr_put_strz(batch->message, NFTA_SET_ELEM_LIST_SET, name);
    return batch->message;
}

/* The caller ends the returned nest. */
static struct nlattr *begin_element(struct nlmsghdr *message, struct vk_value key) {
    struct nlattr *element = mnl_attr_nest_start(message, NFTA_LIST_ELEM);

    vk_batch_put_value(message, NFTA_SET_ELEM_KEY, key);
    return element;
}

static void declare_anonymous_set(struct vk_batch *batch, struct vk_key_type key, uint32_t count) {
    struct nlmsghdr *set = begin_set(batch, NFT_MSG_NEWSET, VK_ANONYMOUS_SET);
    struct nlattr *description = mnl_attr_nest_start(set, NFTA_SET_DESC);

    vk_batch_put_number(set, NFTA_SET_DESC_SIZE, count);
    mnl_attr_nest_end(set, description);
    set_key_type(set, key);
    vk_batch_put_number(set, NFTA_SET_ID, ++batch->sets);
    vk_batch_put_number(set, NFTA_SET_FLAGS, NFT_SET_ANONYMOUS | NFT_SET_CONSTANT);
    vk_batch_append(batch, set);
}

uint32_t vk_batch_anonymous_set(struct vk_batch *batch, struct vk_key_type key) {
    struct vk_value keys[ELEMENTS_PER_MESSAGE];
    uint32_t count = 0;

    do
        keys[count] = vk_syntax_value(&batch->syntax, key.type, key.bytes);
    while (++count < ELEMENTS_PER_MESSAGE && vk_syntax_take(&batch->syntax, ","));
    vk_syntax_expect(&batch->syntax, "}");
    declare_anonymous_set(batch, key, count);
    struct nlmsghdr *message = begin_elements(batch, NFT_MSG_NEWSETELEM, VK_ANONYMOUS_SET);
    struct nlattr *list = mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS);

    for (uint32_t i = 0; i < count; i++)
        mnl_attr_nest_end(message, begin_element(message, keys[i]));
    mnl_attr_nest_end(message, list);
    vk_batch_put_number(message, NFTA_SET_ELEM_LIST_SET_ID, batch->sets);
    vk_batch_append(batch, message);
    return batch->sets;
}

/* The set may be of an earlier transaction, so the form of a key decides its type. */
static struct vk_value read_key_part(struct vk_syntax *syntax, struct vk_key_type of_number) {
    char sign = syntax->rest[strspn(syntax->rest, "0123456789abcdef")];

    if (sign == '.')
        return vk_syntax_value(syntax, VK_VALUE_IPV4, sizeof(uint32_t));
    if (sign == ':')
        return vk_syntax_value(syntax, VK_VALUE_MAC, ETH_ALEN);
    return vk_syntax_value(syntax, of_number.type, of_number.bytes);
}

static void read_element(struct vk_syntax *syntax, struct nlmsghdr *message) {
    struct vk_value key = read_key_part(syntax, (struct vk_key_type){VK_VALUE_INTERFACE, sizeof(uint32_t)});

    if (vk_syntax_take(syntax, ".")) {
        struct vk_value second = read_key_part(syntax, (struct vk_key_type){VK_VALUE_PORT, sizeof(uint16_t)});

        memcpy(key.bytes + NLMSG_ALIGN(key.count), second.bytes, second.count);
        key.count = NLMSG_ALIGN(key.count) + NLMSG_ALIGN(second.count);
    }
    struct nlattr *element = begin_element(message, key);

    if (vk_syntax_take(syntax, "timeout")) {
        mnl_attr_put_u64(message, NFTA_SET_ELEM_TIMEOUT, htobe64(vk_syntax_number(syntax, UINT32_MAX) * 1000));
        vk_syntax_expect(syntax, "s");
    }
    if (vk_syntax_take(syntax, ": jump"))
        vk_batch_put_verdict(message, NFTA_SET_ELEM_DATA, NFT_JUMP, syntax);
    mnl_attr_nest_end(message, element);
}

static uint32_t read_address(struct vk_syntax *syntax) {
    uint32_t address;

    memcpy(&address, vk_syntax_value(syntax, VK_VALUE_IPV4, sizeof address).bytes, sizeof address);
    return ntohl(address);
}

static void put_boundary(struct nlmsghdr *message, uint32_t address, uint32_t flags) {
    struct vk_value key = {.count = sizeof address};

    memcpy(key.bytes, &(uint32_t){htonl(address)}, sizeof address);
    struct nlattr *element = begin_element(message, key);

    if (flags != 0)
        vk_batch_put_number(message, NFTA_SET_ELEM_FLAGS, flags);
    mnl_attr_nest_end(message, element);
}

/* The kernel stores where each range and each gap begins. The ranges ascend and do not touch. */
static void read_range(struct vk_syntax *syntax, struct nlmsghdr *message, bool is_first) {
    uint32_t first = read_address(syntax), last = vk_syntax_take(syntax, "-") ? read_address(syntax) : first;

    if (is_first && first > 0)
        put_boundary(message, 0, NFT_SET_ELEM_INTERVAL_END);
    put_boundary(message, first, 0);
    if (last < UINT32_MAX)
        put_boundary(message, last + 1, NFT_SET_ELEM_INTERVAL_END);
}

/* A deletion without elements empties the set. */
void vk_batch_elements(struct vk_batch *batch, uint16_t type) {
    struct vk_syntax *syntax = &batch->syntax;
    bool has_ranges = cc_strlist_has(&batch->sets_of_ranges, batch->name.text), has_more = vk_syntax_take(syntax, "{");

    if (!has_more)
        vk_batch_append(batch, begin_elements(batch, type, batch->name.text));
    for (size_t count = 0; has_more;) {
        struct nlmsghdr *message = begin_elements(batch, type, batch->name.text);
        struct nlattr *list = mnl_attr_nest_start(message, NFTA_SET_ELEM_LIST_ELEMENTS);

        do {
            if (has_ranges)
                read_range(syntax, message, count == 0);
            else
                read_element(syntax, message);
            if (*syntax->rest != '}')
                vk_syntax_expect(syntax, ",");
            has_more = !syntax->has_failed && !vk_syntax_take(syntax, "}");
        } while (has_more && ++count % ELEMENTS_PER_MESSAGE != 0);
        mnl_attr_nest_end(message, list);
        vk_batch_append(batch, message);
    }
}
