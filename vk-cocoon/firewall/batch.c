#include "firewall/batch.h"

#include <errno.h>
#include <limits.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>

#include "base/alloc.h"

#define MESSAGE_BYTES 65536 /* batch_rules.c and batch_sets.c limit what they put into one */
#define TABLE_OWNER 2U      /* NFT_TABLE_F_OWNER, which older headers lack */

CC_NO_YIELD static void encode_table(struct vk_batch *batch, uint16_t type) {
    vk_batch_begin(batch, batch->message, type, 0);
    mnl_attr_put_strz(batch->message, NFTA_TABLE_NAME, batch->table.text);
    if (vk_syntax_take(&batch->syntax, "{ flags owner; }"))
        vk_batch_put_number(batch->message, NFTA_TABLE_FLAGS, TABLE_OWNER);
    vk_batch_append(batch, batch->message);
}

/* The families inet and bridge number their hooks in this order. */
static uint32_t read_hook_number(struct vk_syntax *syntax) {
    static const char *const hooks[] = {"prerouting", "input", "forward", "output", "postrouting"};

    for (uint32_t hook = 0; hook < CC_ARRAY_LENGTH(hooks); hook++) {
        if (vk_syntax_take(syntax, hooks[hook]))
            return hook;
    }
    vk_syntax_fail(syntax);
    return 0;
}

static void read_hook(struct vk_syntax *syntax, struct nlmsghdr *chain) {
    mnl_attr_put_strz(chain, NFTA_CHAIN_TYPE, vk_syntax_name(syntax).text);
    vk_syntax_expect(syntax, "hook");
    struct nlattr *nest = mnl_attr_nest_start(chain, NFTA_CHAIN_HOOK);
    bool has_device = vk_syntax_take(syntax, "ingress device");

    vk_batch_put_number(chain, NFTA_HOOK_HOOKNUM, has_device ? NF_NETDEV_INGRESS : read_hook_number(syntax));
    if (has_device)
        mnl_attr_put_strz(chain, NFTA_HOOK_DEV, vk_syntax_name(syntax).text);
    vk_syntax_expect(syntax, "priority");
    int32_t sign = vk_syntax_take(syntax, "-") ? -1 : 1;

    vk_batch_put_number(chain, NFTA_HOOK_PRIORITY, (uint32_t)(sign * (int32_t)vk_syntax_number(syntax, INT32_MAX)));
    mnl_attr_nest_end(chain, nest);
    vk_syntax_expect(syntax, "; }");
}

CC_NO_YIELD static void encode_chain(struct vk_batch *batch, uint16_t type) {
    vk_batch_begin(batch, batch->message, type, type == NFT_MSG_NEWCHAIN ? NLM_F_CREATE : 0);
    mnl_attr_put_strz(batch->message, NFTA_CHAIN_TABLE, batch->table.text);
    mnl_attr_put_strz(batch->message, NFTA_CHAIN_NAME, batch->name.text);
    if (vk_syntax_take(&batch->syntax, "{ type"))
        read_hook(&batch->syntax, batch->message);
    vk_batch_append(batch, batch->message);
}

static const struct command {
    const char *words;
    CC_NO_YIELD void (*encode)(struct vk_batch *batch, uint16_t type);
    uint16_t type;
} commands[] = {
    {"add rule", vk_batch_rule, NFT_MSG_NEWRULE},
    {"flush chain", vk_batch_rule, NFT_MSG_DELRULE},
    {"add element", vk_batch_elements, NFT_MSG_NEWSETELEM},
    {"delete element", vk_batch_elements, NFT_MSG_DELSETELEM},
    {"flush set", vk_batch_elements, NFT_MSG_DELSETELEM},
    {"add chain", encode_chain, NFT_MSG_NEWCHAIN},
    {"delete chain", encode_chain, NFT_MSG_DELCHAIN},
    {"add set", vk_batch_set, NFT_MSG_NEWSET},
    {"add map", vk_batch_set, NFT_MSG_NEWSET},
    {"delete set", vk_batch_set, NFT_MSG_DELSET},
    {"delete map", vk_batch_set, NFT_MSG_DELSET},
    {"add table", encode_table, NFT_MSG_NEWTABLE},
    {"delete table", encode_table, NFT_MSG_DELTABLE},
};

static uint8_t read_family(struct vk_syntax *syntax) {
    if (vk_syntax_take(syntax, "bridge"))
        return NFPROTO_BRIDGE;
    if (vk_syntax_take(syntax, "netdev"))
        return NFPROTO_NETDEV;
    vk_syntax_expect(syntax, "inet");
    return NFPROTO_INET;
}

static void encode_line(struct vk_batch *batch) {
    struct vk_syntax *syntax = &batch->syntax;

    batch->line++;
    for (const struct command *command = commands; command < commands + CC_ARRAY_LENGTH(commands); command++) {
        if (!vk_syntax_take(syntax, command->words))
            continue;
        batch->family = read_family(syntax);
        batch->table = vk_syntax_name(syntax);
        if (command->encode != encode_table)
            batch->name = vk_syntax_name(syntax);
        command->encode(batch, command->type);
        break;
    }
    vk_syntax_expect(syntax, "\n");
}

/* The kernel runs the transaction within send, and responds only with errors. All are read, so that none is left for
 * the next transaction. They reach pods' users, and so do not quote the rule, which may be another namespace's. */
static int transact(int fd, const struct cc_buf *bytes, struct cc_err *err) {
    struct {
        struct nlmsghdr header;
        int32_t error;
    } response = {0};
    int size = (int)bytes->len, refusal = 0, failure = 0;
    uint32_t line = 0;

    if (setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &size, sizeof size) != 0)
        cc_ignore(setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &size, sizeof size), "send reports a buffer that is too small");
    if (send(fd, bytes->data, bytes->len, 0) < 0)
        failure = errno;
    for (;;) {
        int error = recv(fd, &response, sizeof response, MSG_DONTWAIT) < 0 ? errno : 0;

        if (error == 0 && refusal == 0) {
            refusal = -response.error;
            line = response.header.nlmsg_seq;
        }
        if (error != 0 && error != EAGAIN)
            failure = error;
        if (error != 0 && error != ENOBUFS)
            break;
    }
    if (refusal != 0)
        cc_err_errno(err, refusal, "nftables refused command %u", line);
    else if (failure != 0)
        cc_err_errno(err, failure, "send to nftables");
    return refusal != 0 || failure != 0 ? (err->code = CC_IO) : 0;
}

static void batch_done(struct vk_batch *batch) {
    cc_arena_done(&batch->arena);
    free(batch->message);
    free(batch->rule);
}

int vk_batch_encode(const char *script, struct cc_buf *into, struct cc_err *err) {
    struct vk_batch batch cc_cleanup(batch_done) = {.syntax.rest = script,
                                                    .bytes = into,
                                                    .message = cc_xcalloc(1, MESSAGE_BYTES),
                                                    .rule = cc_xcalloc(1, MESSAGE_BYTES)};

    vk_batch_mark(&batch, NFNL_MSG_BATCH_BEGIN);
    while (*batch.syntax.rest)
        encode_line(&batch);
    if (batch.syntax.has_failed)
        return cc_err_set(err, CC_INVALID, "encode nftables command %u: unknown syntax", batch.line);
    vk_batch_mark(&batch, NFNL_MSG_BATCH_END);
    return cc_buf_check(into, "nftables transaction", err);
}

int vk_batch_apply(int fd, const char *script, struct cc_err *err) {
    struct cc_buf bytes cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&bytes, INT_MAX / 2);
    int rc = vk_batch_encode(script, &bytes, err);

    return rc == 0 ? transact(fd, &bytes, err) : rc;
}
