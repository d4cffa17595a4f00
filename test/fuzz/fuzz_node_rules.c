/* The rule encoder: a script is refused, or becomes one well-formed transaction in which no command is missing. */
#include <linux/netfilter/nfnetlink.h>
#include <string.h>

#include "base/alloc.h"
#include "firewall/batch.h"
#include "fuzz/fuzz.h"

#define TRANSACTION_BYTES_MAX ((size_t)64 << 20)
/* libmnl does not check the size of its buffer, and the sanitizers do not see its writes. A nest's length has 16 bits.
 */
#define MESSAGE_BYTES_MAX UINT16_MAX

static void check_attributes(const char *at, const char *end) {
    while (at < end) {
        const struct nlattr *attribute = (const struct nlattr *)at;

        fuzz_require(mnl_attr_ok(attribute, (int)(end - at)) && mnl_attr_get_type(attribute) != 0);
        if (attribute->nla_type & NLA_F_NESTED)
            check_attributes(mnl_attr_get_payload(attribute), at + attribute->nla_len);
        at += MNL_ALIGN(attribute->nla_len);
    }
    fuzz_require(at == end);
}

static void check_transaction(const char *script, const struct cc_buf *bytes) {
    const struct nlmsghdr *message = (const struct nlmsghdr *)bytes->data;
    int rest = (int)bytes->len;

    fuzz_require(mnl_nlmsg_ok(message, rest) && message->nlmsg_type == NFNL_MSG_BATCH_BEGIN);
    message = mnl_nlmsg_next(message, &rest);
    for (uint32_t line = 1; *script; line++) {
        size_t count = 0;

        for (; mnl_nlmsg_ok(message, rest) && message->nlmsg_seq == line; count++) {
            fuzz_require(NFNL_SUBSYS_ID(message->nlmsg_type) == NFNL_SUBSYS_NFTABLES);
            fuzz_require(message->nlmsg_len <= MESSAGE_BYTES_MAX);
            check_attributes(mnl_nlmsg_get_payload_offset(message, sizeof(struct nfgenmsg)),
                             mnl_nlmsg_get_payload_tail(message));
            message = mnl_nlmsg_next(message, &rest);
        }
        fuzz_require((count == 0) == (*script == '\n'));
        script = strchr(script, '\n');
        fuzz_require(script);
        script += 1 + strspn(script + 1, " ");
    }
    fuzz_require(mnl_nlmsg_ok(message, rest) && message->nlmsg_type == NFNL_MSG_BATCH_END);
    fuzz_require(message->nlmsg_len == (uint32_t)rest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *script cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_buf bytes cc_cleanup(cc_buf_done) = {0};
    struct cc_err err = {0};

    cc_buf_init(&bytes, TRANSACTION_BYTES_MAX);
    int rc = vk_batch_encode(script, &bytes, &err);

    fuzz_require_error(rc, &err);
    if (rc == 0)
        check_transaction(script, &bytes);
    return 0;
}
