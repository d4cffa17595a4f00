/* The messages of a transaction, and the attributes that rules and sets share. */
#include <arpa/inet.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "firewall/batch.h"

static struct nfgenmsg *put_header(struct nlmsghdr *message, uint16_t type, uint16_t flags) {
    mnl_nlmsg_put_header(message);
    message->nlmsg_type = type;
    message->nlmsg_flags = NLM_F_REQUEST | flags;
    return mnl_nlmsg_put_extra_header(message, sizeof(struct nfgenmsg));
}

void vk_batch_begin(const struct vk_batch *batch, struct nlmsghdr *message, uint16_t type, uint16_t flags) {
    put_header(message, NFNL_SUBSYS_NFTABLES << 8 | type, flags)->nfgen_family = batch->family;
    message->nlmsg_seq = batch->line;
}

void vk_batch_append(struct vk_batch *batch, const struct nlmsghdr *message) {
    cc_buf_append(batch->bytes, message, message->nlmsg_len);
}

void vk_batch_mark(struct vk_batch *batch, uint16_t type) {
    put_header(batch->message, type, 0)->res_id = htons(NFNL_SUBSYS_NFTABLES);
    vk_batch_append(batch, batch->message);
}

void vk_batch_put_number(struct nlmsghdr *message, uint16_t attribute, uint32_t number) {
    mnl_attr_put_u32(message, attribute, htonl(number));
}

void vk_batch_put_value(struct nlmsghdr *message, uint16_t attribute, struct vk_value value) {
    struct nlattr *data = mnl_attr_nest_start(message, attribute);

    mnl_attr_put(message, NFTA_DATA_VALUE, value.count, value.bytes);
    mnl_attr_nest_end(message, data);
}

void vk_batch_put_verdict(struct nlmsghdr *message, uint16_t attribute, int code, struct vk_syntax *syntax) {
    struct nlattr *data = mnl_attr_nest_start(message, attribute);
    struct nlattr *verdict = mnl_attr_nest_start(message, NFTA_DATA_VERDICT);

    vk_batch_put_number(message, NFTA_VERDICT_CODE, (uint32_t)code);
    if (code == NFT_JUMP || code == NFT_GOTO)
        mnl_attr_put_strz(message, NFTA_VERDICT_CHAIN, vk_syntax_name(syntax).text);
    mnl_attr_nest_end(message, verdict);
    mnl_attr_nest_end(message, data);
}
