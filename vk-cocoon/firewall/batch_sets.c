/* Sets, maps and their elements. */
#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <libnftnl/expr.h>
#include <libnftnl/set.h>
#include <libnftnl/udata.h>
#include <linux/netfilter/nf_tables.h>
#include <net/ethernet.h>
#include <string.h>

#include "base/assert.h"
#include "firewall/batch.h"

#define ELEMENTS_PER_MESSAGE 256
#define TYPE_BITS 6 /* of each part in the type of a concatenation */
enum { HOST_ORDER = 1, NETWORK_ORDER = 2 };

static struct nftnl_set *new_set(const struct vk_batch *batch, const char *name) {
    struct nftnl_set *set = nftnl_set_alloc();

    cc_assert(set && nftnl_set_set_str(set, NFTNL_SET_TABLE, batch->table.text) == 0 &&
              nftnl_set_set_str(set, NFTNL_SET_NAME, name) == 0);
    return set;
}

/* The byte order is for `nft list`. */
static void set_key_type(struct nftnl_set *set, struct vk_key_type key) {
    struct nftnl_udata_buf *notes = nftnl_udata_buf_alloc(NFT_USERDATA_MAXLEN);

    cc_assert(notes && nftnl_udata_put_u32(notes, NFTNL_UDATA_SET_KEYBYTEORDER,
                                           vk_value_is_in_host_order(key.type) ? HOST_ORDER : NETWORK_ORDER));
    cc_assert(nftnl_set_set_data(set, NFTNL_SET_USERDATA, nftnl_udata_buf_data(notes), nftnl_udata_buf_len(notes)) ==
              0);
    nftnl_udata_buf_free(notes);
    nftnl_set_set_u32(set, NFTNL_SET_KEY_TYPE, key.type);
    nftnl_set_set_u32(set, NFTNL_SET_KEY_LEN, key.bytes);
}

static void read_declaration(struct vk_batch *batch, struct nftnl_set *set) {
    struct vk_syntax *syntax = &batch->syntax;

    vk_syntax_expect(syntax, "{ typeof");
    struct vk_key_type key = vk_batch_key_type(batch);

    nftnl_set_set_u32(set, NFTNL_SET_ID, ++batch->sets);
    if (vk_syntax_take(syntax, ".")) {
        struct vk_key_type second = vk_batch_key_type(batch);

        nftnl_set_set_u32(set, NFTNL_SET_KEY_TYPE, key.type << TYPE_BITS | second.type);
        nftnl_set_set_u32(set, NFTNL_SET_KEY_LEN, NLMSG_ALIGN(key.bytes) + NLMSG_ALIGN(second.bytes));
    } else {
        set_key_type(set, key);
    }
    if (vk_syntax_take(syntax, ": verdict")) {
        nftnl_set_set_u32(set, NFTNL_SET_FLAGS, NFT_SET_MAP);
        nftnl_set_set_u32(set, NFTNL_SET_DATA_TYPE, NFT_DATA_VERDICT);
    } else if (vk_syntax_take(syntax, "; flags interval")) {
        nftnl_set_set_u32(set, NFTNL_SET_FLAGS, NFT_SET_INTERVAL);
        cc_strlist_add(&batch->sets_of_ranges, &batch->arena, cc_arena_strdup(&batch->arena, batch->name.text));
    } else if (vk_syntax_take(syntax, "; flags timeout")) {
        nftnl_set_set_u32(set, NFTNL_SET_FLAGS, NFT_SET_TIMEOUT);
    } else if (vk_syntax_take(syntax, "; counter")) {
        struct nftnl_expr *counter = nftnl_expr_alloc("counter");

        cc_assert(counter);
        nftnl_set_add_expr(set, counter);
    }
    vk_syntax_expect(syntax, "; }");
}

void vk_batch_set(struct vk_batch *batch, uint16_t type) {
    struct nftnl_set *set = new_set(batch, batch->name.text);

    if (type == NFT_MSG_NEWSET)
        read_declaration(batch, set);
    nftnl_set_nlmsg_build_payload(vk_batch_message(batch, type, type == NFT_MSG_NEWSET ? NLM_F_CREATE : 0), set);
    nftnl_set_free(set);
}

/* The set owns the result. */
static struct nftnl_set_elem *add_element(struct nftnl_set *set, const void *key, uint32_t bytes) {
    struct nftnl_set_elem *element = nftnl_set_elem_alloc();

    cc_assert(element && nftnl_set_elem_set(element, NFTNL_SET_ELEM_KEY, key, bytes) == 0);
    nftnl_set_elem_add(set, element);
    return element;
}

static void send_elements(struct vk_batch *batch, uint16_t type, struct nftnl_set *take_set) {
    nftnl_set_elems_nlmsg_build_payload(vk_batch_message(batch, type, type == NFT_MSG_NEWSETELEM ? NLM_F_CREATE : 0),
                                        take_set);
    nftnl_set_free(take_set);
}

uint32_t vk_batch_anonymous_set(struct vk_batch *batch, struct vk_key_type key) {
    struct nftnl_set *set = new_set(batch, VK_ANONYMOUS_SET);
    uint32_t count = 0;

    do
        add_element(set, vk_syntax_value(&batch->syntax, key.type, key.bytes).bytes, key.bytes);
    while (++count < ELEMENTS_PER_MESSAGE && vk_syntax_take(&batch->syntax, ","));
    vk_syntax_expect(&batch->syntax, "}");
    set_key_type(set, key);
    nftnl_set_set_u32(set, NFTNL_SET_ID, ++batch->sets);
    nftnl_set_set_u32(set, NFTNL_SET_FLAGS, NFT_SET_ANONYMOUS | NFT_SET_CONSTANT);
    nftnl_set_set_u32(set, NFTNL_SET_DESC_SIZE, count);
    nftnl_set_nlmsg_build_payload(vk_batch_message(batch, NFT_MSG_NEWSET, NLM_F_CREATE), set);
    send_elements(batch, NFT_MSG_NEWSETELEM, set);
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

static void read_element(struct vk_syntax *syntax, struct nftnl_set *set) {
    struct vk_value key = read_key_part(syntax, (struct vk_key_type){VK_VALUE_INTERFACE, sizeof(uint32_t)});

    if (vk_syntax_take(syntax, ".")) {
        struct vk_value second = read_key_part(syntax, (struct vk_key_type){VK_VALUE_PORT, sizeof(uint16_t)});

        memcpy(key.bytes + NLMSG_ALIGN(key.count), second.bytes, second.count);
        key.count = NLMSG_ALIGN(key.count) + NLMSG_ALIGN(second.count);
    }
    struct nftnl_set_elem *element = add_element(set, key.bytes, key.count);

    if (vk_syntax_take(syntax, "timeout")) {
        nftnl_set_elem_set_u64(element, NFTNL_SET_ELEM_TIMEOUT, vk_syntax_number(syntax, UINT32_MAX) * 1000);
        vk_syntax_expect(syntax, "s");
    }
    if (vk_syntax_take(syntax, ": jump")) {
        nftnl_set_elem_set_u32(element, NFTNL_SET_ELEM_VERDICT, (uint32_t)NFT_JUMP);
        cc_assert(nftnl_set_elem_set_str(element, NFTNL_SET_ELEM_CHAIN, vk_syntax_name(syntax).text) == 0);
    }
}

static uint32_t read_address(struct vk_syntax *syntax) {
    uint32_t address;

    memcpy(&address, vk_syntax_value(syntax, VK_VALUE_IPV4, sizeof address).bytes, sizeof address);
    return ntohl(address);
}

static void add_gap(struct nftnl_set *set, uint32_t first) {
    nftnl_set_elem_set_u32(add_element(set, &(uint32_t){htonl(first)}, sizeof first), NFTNL_SET_ELEM_FLAGS,
                           NFT_SET_ELEM_INTERVAL_END);
}

/* The kernel stores where each range and each gap begins. The ranges ascend and do not touch. */
static void read_range(struct vk_syntax *syntax, struct nftnl_set *set, bool is_first) {
    uint32_t first = read_address(syntax), last = vk_syntax_take(syntax, "-") ? read_address(syntax) : first;

    if (is_first && first > 0)
        add_gap(set, 0);
    add_element(set, &(uint32_t){htonl(first)}, sizeof first);
    if (last < UINT32_MAX)
        add_gap(set, last + 1);
}

/* A deletion without elements empties the set. */
void vk_batch_elements(struct vk_batch *batch, uint16_t type) {
    struct vk_syntax *syntax = &batch->syntax;
    struct nftnl_set *set = new_set(batch, batch->name.text);
    bool has_ranges = cc_strlist_has(&batch->sets_of_ranges, batch->name.text), has_more = vk_syntax_take(syntax, "{");

    for (size_t count = 0; has_more; count++) {
        if (count > 0 && count % ELEMENTS_PER_MESSAGE == 0) {
            send_elements(batch, type, set);
            set = new_set(batch, batch->name.text);
        }
        if (has_ranges)
            read_range(syntax, set, count == 0);
        else
            read_element(syntax, set);
        if (*syntax->rest != '}')
            vk_syntax_expect(syntax, ",");
        has_more = !syntax->has_failed && !vk_syntax_take(syntax, "}");
    }
    send_elements(batch, type, set);
}
