#include "firewall/nft.h"

#include <arpa/inet.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>
#include <string.h>

#include "aio/io.h"
#include "firewall/batch.h"

#define READ_ATTEMPTS 10
#define COMPAT_TARGET 1 /* for NFTA_COMPAT_TYPE; 0 is a match */
/* A transaction that succeeds if the kernel accepts the rule, and leaves nothing behind. */
#define TRIAL(rule)                                                                                                    \
    "add table inet cocoon_probe\nadd chain inet cocoon_probe unused\n"                                                \
    "add rule inet cocoon_probe unused " rule "\ndelete table inet cocoon_probe\n"

struct transaction {
    int fd;
    const char *script;
};

static int run_transaction(void *ctx, struct cc_err *err) {
    const struct transaction *transaction = ctx;

    return vk_batch_apply(transaction->fd, transaction->script, err);
}

int vk_nft_apply(int fd, const char *script, struct cc_err *err) {
    return cc_work(run_transaction, &(struct transaction){fd, script}, err);
}

bool vk_nft_can_write_packets(int fd) {
    return vk_batch_apply(fd, TRIAL("tcp window set 1"), &(struct cc_err){0}) == 0;
}

/* The kernel derives a target's module from the table's family, and knows no module for `inet`. So this asks about the
 * target for IPv4, which loads the module that serves all families. */
static void load_queue_target(int fd) {
    struct vk_netlink_request request;

    vk_netlink_init(&request, NFNL_SUBSYS_NFT_COMPAT << 8 | NFNL_MSG_COMPAT_GET, NLM_F_ACK,
                    &(struct nfgenmsg){.nfgen_family = NFPROTO_IPV4}, sizeof(struct nfgenmsg));
    mnl_attr_put_strz(&request.header, NFTA_COMPAT_NAME, "NFQUEUE");
    mnl_attr_put_u32(&request.header, NFTA_COMPAT_REV, 0);
    mnl_attr_put_u32(&request.header, NFTA_COMPAT_TYPE, htonl(COMPAT_TARGET));
    cc_ignore(vk_netlink_call(fd, &request, NULL, NULL, &(struct cc_err){0}), "the rule with the target fails too");
}

int vk_nft_probe_queue(int fd, bool *ret_needs_target, struct cc_err *err) {
    int rc = vk_batch_apply(fd, TRIAL("queue to 0"), err);

    if (rc != 0) {
        load_queue_target(fd);
        if (vk_batch_apply(fd, TRIAL("xt NFQUEUE to 0"), &(struct cc_err){0}) != 0)
            return rc;
    }
    *ret_needs_target = rc != 0;
    return 0;
}

int vk_nft_probe_name_rules(int fd, bool *ret_needs_queue_target, struct cc_err *err) {
    int rc = vk_batch_apply(fd, TRIAL("ct label set 0 meta l4proto tcp reject with tcp reset"), err);

    return rc != 0 ? rc : vk_nft_probe_queue(fd, ret_needs_queue_target, err);
}

struct query {
    enum vk_table table;
    uint8_t type;
    uint16_t table_attribute, name_attribute;
    const char *name;
};

static int dump(int fd, struct query query, vk_netlink_fn fn, void *ctx, struct cc_err *err) {
    struct nfgenmsg head = {.nfgen_family = query.table == VK_TABLE_BRIDGE ? NFPROTO_BRIDGE : NFPROTO_INET};
    struct vk_netlink_request request;
    int rc = CC_CONFLICT;

    vk_netlink_init(&request, NFNL_SUBSYS_NFTABLES << 8 | query.type, NLM_F_DUMP, &head, sizeof head);
    vk_netlink_put(&request, query.table_attribute, VK_TABLE_NAME, sizeof VK_TABLE_NAME);
    vk_netlink_put(&request, query.name_attribute, query.name, strlen(query.name) + 1);
    for (int i = 0; rc == CC_CONFLICT && i < READ_ATTEMPTS; i++)
        rc = vk_netlink_call(fd, &request, fn, ctx, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "read %s of nftables table " VK_TABLE_NAME, query.name);
}

CC_NO_YIELD static void note_rule(void *has_rules, struct vk_bytes message) {
    (void)message;
    *(bool *)has_rules = true;
}

int vk_nft_has_rules(int fd, enum vk_table table, const char *chain, bool *ret, struct cc_err *err) {
    *ret = false;
    return dump(fd, (struct query){table, NFT_MSG_GETRULE, NFTA_RULE_TABLE, NFTA_RULE_CHAIN, chain}, note_rule, ret,
                err);
}

struct reader {
    vk_nft_element_fn fn;
    void *ctx;
};

CC_NO_YIELD static void read_elements(void *ctx, struct vk_bytes message) {
    const struct reader *reader = ctx;
    struct vk_bytes rest =
        vk_netlink_find(vk_netlink_attributes(message, sizeof(struct nfgenmsg)), NFTA_SET_ELEM_LIST_ELEMENTS);

    for (struct vk_bytes item = vk_netlink_next(&rest, NFTA_LIST_ELEM); item.data;
         item = vk_netlink_next(&rest, NFTA_LIST_ELEM)) {
        struct vk_bytes counter = vk_netlink_find(vk_netlink_find(item, NFTA_SET_ELEM_EXPR), NFTA_EXPR_DATA);
        struct vk_nft_element element = {
            .key = vk_netlink_find(vk_netlink_find(item, NFTA_SET_ELEM_KEY), NFTA_DATA_VALUE),
            .has_counter = counter.data != NULL,
            .packets = vk_bytes_big_endian(vk_netlink_find(counter, NFTA_COUNTER_PACKETS)),
            .remaining_ms = (int64_t)vk_bytes_big_endian(vk_netlink_find(item, NFTA_SET_ELEM_EXPIRATION)),
        };

        reader->fn(reader->ctx, &element);
    }
}

int vk_nft_read_set(int fd, enum vk_table table, const char *set, vk_nft_element_fn fn, void *ctx, struct cc_err *err) {
    return dump(fd, (struct query){table, NFT_MSG_GETSETELEM, NFTA_SET_ELEM_LIST_TABLE, NFTA_SET_ELEM_LIST_SET, set},
                read_elements, &(struct reader){fn, ctx}, err);
}

CC_NO_YIELD static void note_count(void *is_uncounted, const struct vk_nft_element *element) {
    *(bool *)is_uncounted = element->has_counter && element->packets == 0;
}

bool vk_nft_is_uncounted(int fd, const char *table, const char *set, uint32_t address) {
    struct nfgenmsg head = {.nfgen_family = NFPROTO_INET};
    struct vk_netlink_request request;
    bool is_uncounted = false;

    vk_netlink_init(&request, NFNL_SUBSYS_NFTABLES << 8 | NFT_MSG_GETSETELEM, NLM_F_ACK, &head, sizeof head);
    vk_netlink_put(&request, NFTA_SET_ELEM_LIST_TABLE, table, strlen(table) + 1);
    vk_netlink_put(&request, NFTA_SET_ELEM_LIST_SET, set, strlen(set) + 1);
    struct nlattr *list = mnl_attr_nest_start(&request.header, NFTA_SET_ELEM_LIST_ELEMENTS);
    struct nlattr *item = mnl_attr_nest_start(&request.header, NFTA_LIST_ELEM);
    struct nlattr *key = mnl_attr_nest_start(&request.header, NFTA_SET_ELEM_KEY);

    mnl_attr_put_u32(&request.header, NFTA_DATA_VALUE, htonl(address));
    mnl_attr_nest_end(&request.header, key);
    mnl_attr_nest_end(&request.header, item);
    mnl_attr_nest_end(&request.header, list);
    return vk_netlink_call(fd, &request, read_elements, &(struct reader){note_count, &is_uncounted}, NULL) == 0 &&
           is_uncounted;
}
