#include "firewall/batch.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nfnetlink.h>
#include <string.h>

#define TABLE_OWNER 2U /* NFT_TABLE_F_OWNER, which older headers lack */

static void put_text(struct vk_batch *batch, uint16_t type, const char *text) {
    vk_netlink_put(&batch->message, type, text, strlen(text) + 1);
}

static void put_number(struct vk_batch *batch, uint16_t type, uint32_t number) {
    vk_netlink_put(&batch->message, type, &(uint32_t){htonl(number)}, sizeof number);
}

static size_t nest(struct vk_batch *batch, uint16_t type) {
    return vk_netlink_put(&batch->message, type | NLA_F_NESTED, NULL, 0);
}

static void put_value(struct vk_batch *batch, uint16_t type, const void *value, size_t bytes) {
    size_t data = nest(batch, type);

    vk_netlink_put(&batch->message, NFTA_DATA_VALUE, value, bytes);
    vk_netlink_end_nest(&batch->message, data);
}

static void end_message(struct vk_batch *batch) {
    cc_buf_append(&batch->bytes, &batch->message, batch->message.header.nlmsg_len);
}

/* Ends the previous one. Every kind of message names its table in the same attribute. */
static void next_message(struct vk_batch *batch, uint8_t type, uint16_t flags) {
    struct nfgenmsg head = {.nfgen_family = batch->family};

    end_message(batch);
    vk_netlink_init(&batch->message, NFNL_SUBSYS_NFTABLES << 8 | type, flags, &head, sizeof head);
    put_text(batch, NFTA_TABLE_NAME, batch->table);
}

static void delimit(struct vk_batch *batch, uint16_t type) {
    struct nfgenmsg head = {.res_id = htons(NFNL_SUBSYS_NFTABLES)};

    vk_netlink_init(&batch->message, type, 0, &head, sizeof head);
}

void vk_batch_begin(struct vk_batch *batch) {
    *batch = (struct vk_batch){0};
    cc_buf_init(&batch->bytes, INT_MAX / 2);
    delimit(batch, NFNL_MSG_BATCH_BEGIN);
}

struct cc_buf vk_batch_finish(struct vk_batch *batch) {
    end_message(batch);
    delimit(batch, NFNL_MSG_BATCH_END);
    end_message(batch);
    return batch->bytes;
}

/* The kernel runs the transaction within send, and responds only with errors. */
int vk_batch_send(int fd, const struct cc_buf *bytes, struct cc_err *err) {
    struct {
        struct nlmsghdr header;
        int32_t error;
    } response = {0};

    cc_ignore(setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &(int){(int)bytes->len}, sizeof(int)),
              "send reports a buffer that is too small");
    if (send(fd, bytes->data, bytes->len, 0) < 0)
        return cc_err_errno(err, errno, "send to nftables");
    if (recv(fd, &response, sizeof response, MSG_DONTWAIT) >= 0)
        return cc_err_errno(err, -response.error, "nftables");
    return errno == EAGAIN ? 0 : cc_err_errno(err, errno, "receive from nftables");
}

void vk_batch_table(struct vk_batch *batch, uint8_t family, const char *name) {
    batch->family = family;
    batch->table = name;
    next_message(batch, NFT_MSG_NEWTABLE, NLM_F_CREATE);
    put_number(batch, NFTA_TABLE_FLAGS, TABLE_OWNER);
}

void vk_batch_set(struct vk_batch *batch, const char *name, enum vk_key_type type) {
    /* For `nft list`: a record of type 0 says that the keys are in host (1) or network (2) byte order. */
    uint8_t byte_order[2 + sizeof(uint32_t)] = {0, sizeof(uint32_t)};

    memcpy(byte_order + 2, &(uint32_t){type == VK_KEY_INTERFACE ? 1 : 2}, sizeof(uint32_t));
    next_message(batch, NFT_MSG_NEWSET, NLM_F_CREATE);
    put_text(batch, NFTA_SET_NAME, name);
    put_number(batch, NFTA_SET_ID, 0);
    put_number(batch, NFTA_SET_KEY_TYPE, type);
    put_number(batch, NFTA_SET_KEY_LEN, sizeof(uint32_t));
    vk_netlink_put(&batch->message, NFTA_SET_USERDATA, byte_order, sizeof byte_order);
    next_message(batch, NFT_MSG_DELSETELEM, 0);
    put_text(batch, NFTA_SET_ELEM_LIST_SET, name);
}

void vk_batch_element(struct vk_batch *batch, const char *set, uint32_t key) {
    next_message(batch, NFT_MSG_NEWSETELEM, NLM_F_CREATE);
    put_text(batch, NFTA_SET_ELEM_LIST_SET, set);
    size_t list = nest(batch, NFTA_SET_ELEM_LIST_ELEMENTS), item = nest(batch, NFTA_LIST_ELEM);

    put_value(batch, NFTA_SET_ELEM_KEY, &key, sizeof key);
    vk_netlink_end_nest(&batch->message, item);
    vk_netlink_end_nest(&batch->message, list);
}

void vk_batch_chain(struct vk_batch *batch, const char *name, uint32_t hook, int32_t priority) {
    batch->chain = name;
    next_message(batch, NFT_MSG_NEWCHAIN, NLM_F_CREATE);
    put_text(batch, NFTA_CHAIN_NAME, name);
    put_text(batch, NFTA_CHAIN_TYPE, "filter");
    size_t place = nest(batch, NFTA_CHAIN_HOOK);

    put_number(batch, NFTA_HOOK_HOOKNUM, hook);
    put_number(batch, NFTA_HOOK_PRIORITY, (uint32_t)priority);
    vk_netlink_end_nest(&batch->message, place);
    next_message(batch, NFT_MSG_DELRULE, 0);
    put_text(batch, NFTA_RULE_CHAIN, name);
}

void vk_batch_begin_rule(struct vk_batch *batch) {
    next_message(batch, NFT_MSG_NEWRULE, NLM_F_CREATE | NLM_F_APPEND);
    put_text(batch, NFTA_RULE_CHAIN, batch->chain);
    batch->expressions = nest(batch, NFTA_RULE_EXPRESSIONS);
}

struct expression {
    size_t item, data;
};

static struct expression begin_expression(struct vk_batch *batch, const char *name) {
    size_t item = nest(batch, NFTA_LIST_ELEM);

    put_text(batch, NFTA_EXPR_NAME, name);
    return (struct expression){item, nest(batch, NFTA_EXPR_DATA)};
}

static void end_expression(struct vk_batch *batch, struct expression expression) {
    vk_netlink_end_nest(&batch->message, expression.data);
    vk_netlink_end_nest(&batch->message, expression.item);
    vk_netlink_end_nest(&batch->message, batch->expressions);
}

void vk_batch_load_meta(struct vk_batch *batch, enum nft_meta_keys key) {
    struct expression expression = begin_expression(batch, "meta");

    put_number(batch, NFTA_META_DREG, NFT_REG_1);
    put_number(batch, NFTA_META_KEY, key);
    end_expression(batch, expression);
}

void vk_batch_load_payload(struct vk_batch *batch, enum nft_payload_bases base, uint32_t offset, uint32_t bytes) {
    struct expression expression = begin_expression(batch, "payload");

    put_number(batch, NFTA_PAYLOAD_DREG, NFT_REG_1);
    put_number(batch, NFTA_PAYLOAD_BASE, base);
    put_number(batch, NFTA_PAYLOAD_OFFSET, offset);
    put_number(batch, NFTA_PAYLOAD_LEN, bytes);
    end_expression(batch, expression);
}

void vk_batch_compare(struct vk_batch *batch, enum nft_cmp_ops op, const void *value, size_t bytes) {
    struct expression expression = begin_expression(batch, "cmp");

    put_number(batch, NFTA_CMP_SREG, NFT_REG_1);
    put_number(batch, NFTA_CMP_OP, op);
    put_value(batch, NFTA_CMP_DATA, value, bytes);
    end_expression(batch, expression);
}

void vk_batch_look_up(struct vk_batch *batch, const char *set, bool is_member) {
    struct expression expression = begin_expression(batch, "lookup");

    put_number(batch, NFTA_LOOKUP_SREG, NFT_REG_1);
    put_text(batch, NFTA_LOOKUP_SET, set);
    put_number(batch, NFTA_LOOKUP_FLAGS, is_member ? 0 : NFT_LOOKUP_F_INV);
    end_expression(batch, expression);
}

void vk_batch_drop(struct vk_batch *batch) {
    struct expression expression = begin_expression(batch, "immediate");

    put_number(batch, NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT);
    size_t data = nest(batch, NFTA_IMMEDIATE_DATA), verdict = nest(batch, NFTA_DATA_VERDICT);

    put_number(batch, NFTA_VERDICT_CODE, NF_DROP);
    vk_netlink_end_nest(&batch->message, verdict);
    vk_netlink_end_nest(&batch->message, data);
    end_expression(batch, expression);
}
