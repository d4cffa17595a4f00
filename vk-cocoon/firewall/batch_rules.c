/* Rules: matches and statements as the kernel's expressions. */
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/xt_NFQUEUE.h>

#include "firewall/batch.h"

#define STATEMENTS_MAX 32

enum source { LINK, NETWORK, TRANSPORT, META, CONNTRACK, ROUTES, EXTENSION };
enum protocol { ANY, ETHER, IP, IP6, ARP, TCP, UDP, ICMP6 };

/* A field of a header exists only in packets of its protocol, so a rule tests for that first. NULL = unavailable. */
static const struct {
    const char *in_bridge, *in_inet;
} protocol_tests[] = {
    [ANY] = {"", ""},
    [ETHER] = {"", "meta iiftype ether"},
    [IP] = {"meta protocol ip", "meta nfproto ipv4"},
    [IP6] = {"meta protocol ip6", "meta nfproto ipv6"},
    [ARP] = {"meta protocol arp", NULL},
    [TCP] = {"meta l4proto tcp", "meta l4proto tcp"},
    [UDP] = {"meta l4proto udp", "meta l4proto udp"},
    [ICMP6] = {"meta l4proto ipv6-icmp", "meta l4proto ipv6-icmp"},
};

static const struct field {
    const char *words;
    enum protocol protocol;
    enum source source;
    uint32_t place; /* an offset in bytes, or the source's key */
    struct vk_key_type key;
} fields[] = {
    {"ip saddr", IP, NETWORK, 12, {VK_VALUE_IPV4, 4}},
    {"ip daddr", IP, NETWORK, 16, {VK_VALUE_IPV4, 4}},
    {"ip protocol", IP, NETWORK, 9, {VK_VALUE_PROTOCOL, 1}},
    {"ip6 saddr", IP6, NETWORK, 8, {VK_VALUE_IPV6, 16}},
    {"ip6 daddr", IP6, NETWORK, 24, {VK_VALUE_IPV6, 16}},
    {"exthdr frag", IP6, EXTENSION, IPPROTO_FRAGMENT, {VK_VALUE_BOOLEAN, 1}},
    {"ether daddr", ETHER, LINK, 0, {VK_VALUE_MAC, 6}},
    {"ether saddr", ETHER, LINK, 6, {VK_VALUE_MAC, 6}},
    {"ether type", ETHER, LINK, 12, {VK_VALUE_ETHER_TYPE, 2}},
    {"arp saddr ether", ARP, NETWORK, 8, {VK_VALUE_MAC, 6}},
    {"arp saddr ip", ARP, NETWORK, 14, {VK_VALUE_IPV4, 4}},
    {"th sport", ANY, TRANSPORT, 0, {VK_VALUE_PORT, 2}},
    {"th dport", ANY, TRANSPORT, 2, {VK_VALUE_PORT, 2}},
    {"tcp dport", TCP, TRANSPORT, 2, {VK_VALUE_PORT, 2}},
    {"tcp flags", TCP, TRANSPORT, 13, {VK_VALUE_TCP_FLAG, 1}},
    {"udp sport", UDP, TRANSPORT, 0, {VK_VALUE_PORT, 2}},
    {"udp dport", UDP, TRANSPORT, 2, {VK_VALUE_PORT, 2}},
    {"icmpv6 type", ICMP6, TRANSPORT, 0, {VK_VALUE_ICMPV6_TYPE, 1}},
    {"iif", ANY, META, NFT_META_IIF, {VK_VALUE_INTERFACE, 4}},
    {"oif", ANY, META, NFT_META_OIF, {VK_VALUE_INTERFACE, 4}},
    {"iifname", ANY, META, NFT_META_IIFNAME, {VK_VALUE_INTERFACE_NAME, 16}},
    {"oifname", ANY, META, NFT_META_OIFNAME, {VK_VALUE_INTERFACE_NAME, 16}},
    {"meta iiftype", ANY, META, NFT_META_IIFTYPE, {VK_VALUE_LINK_TYPE, 2}},
    {"meta l4proto", ANY, META, NFT_META_L4PROTO, {VK_VALUE_PROTOCOL, 1}},
    {"meta nfproto", ANY, META, NFT_META_NFPROTO, {VK_VALUE_FAMILY, 1}},
    {"meta pkttype", ANY, META, NFT_META_PKTTYPE, {VK_VALUE_PACKET_TYPE, 1}},
    {"meta priority", ANY, META, NFT_META_PRIORITY, {VK_VALUE_PRIORITY, 4}},
    {"meta protocol", ANY, META, NFT_META_PROTOCOL, {VK_VALUE_ETHER_TYPE, 2}},
    {"meta skuid", ANY, META, NFT_META_SKUID, {VK_VALUE_UID, 4}},
    {"ct direction", ANY, CONNTRACK, NFT_CT_DIRECTION, {VK_VALUE_CT_DIRECTION, 1}},
    {"ct label", ANY, CONNTRACK, NFT_CT_LABELS, {VK_VALUE_CT_LABEL, 16}},
    {"ct state", ANY, CONNTRACK, NFT_CT_STATE, {VK_VALUE_CT_STATE, 4}},
    {"ct status", ANY, CONNTRACK, NFT_CT_STATUS, {VK_VALUE_CT_STATUS, 4}},
    {"fib saddr type", ANY, ROUTES, NFTA_FIB_F_SADDR, {VK_VALUE_ADDRESS_TYPE, 4}},
    {"fib daddr type", ANY, ROUTES, NFTA_FIB_F_DADDR, {VK_VALUE_ADDRESS_TYPE, 4}},
    {"fib daddr . iif type", ANY, ROUTES, NFTA_FIB_F_DADDR | NFTA_FIB_F_IIF, {VK_VALUE_ADDRESS_TYPE, 4}},
};

struct rule {
    struct vk_batch *batch;
    struct vk_syntax *syntax;
    struct nlmsghdr *message;
    struct nlattr *expression, *expression_data; /* the last one, whose length is not written yet */
    bool is_tested[CC_ARRAY_LENGTH(protocol_tests)];
};

/* Besides the named ones: @nh,OFFSET,LENGTH and @th,OFFSET,LENGTH, in bits. */
static struct field read_field(struct vk_syntax *syntax) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(fields); i++) {
        if (vk_syntax_take(syntax, fields[i].words))
            return fields[i];
    }
    enum source source = vk_syntax_take(syntax, "@nh,") ? NETWORK : TRANSPORT;

    if (source == TRANSPORT)
        vk_syntax_expect(syntax, "@th,");
    uint32_t offset = (uint32_t)vk_syntax_number(syntax, UINT16_MAX);

    vk_syntax_expect(syntax, ",");
    uint32_t length = (uint32_t)vk_syntax_number(syntax, 64);

    if (offset % 8 != 0 || length % 8 != 0)
        vk_syntax_fail(syntax);
    return (struct field){"", ANY, source, offset / 8, {VK_VALUE_INTEGER, length / 8}};
}

struct vk_key_type vk_batch_key_type(struct vk_batch *batch) {
    return read_field(&batch->syntax).key;
}

/* --- expressions -------------------------------------------------------------------------------------------------- */

struct setting {
    uint16_t attribute;
    uint32_t number;
};

static void end_expression(struct rule *rule) {
    if (!rule->expression)
        return;
    mnl_attr_nest_end(rule->message, rule->expression_data);
    mnl_attr_nest_end(rule->message, rule->expression);
}

/* Returns the rule's message. Attributes that are put there belong to this expression, until the next is added. */
static struct nlmsghdr *add(struct rule *rule, const char *name, const struct setting *settings) {
    end_expression(rule);
    rule->expression = mnl_attr_nest_start(rule->message, NFTA_LIST_ELEM);
    mnl_attr_put_strz(rule->message, NFTA_EXPR_NAME, name);
    rule->expression_data = mnl_attr_nest_start(rule->message, NFTA_EXPR_DATA);
    for (; settings->attribute != 0; settings++)
        vk_batch_put_number(rule->message, settings->attribute, settings->number);
    return rule->message;
}
#define ADD(rule, name, ...) add(rule, name, (const struct setting[]){__VA_ARGS__, {0}})

static void load(struct rule *rule, struct field field, uint32_t target) {
    static const uint32_t bases[] = {[LINK] = NFT_PAYLOAD_LL_HEADER,
                                     [NETWORK] = NFT_PAYLOAD_NETWORK_HEADER,
                                     [TRANSPORT] = NFT_PAYLOAD_TRANSPORT_HEADER};

    if (field.source == META)
        ADD(rule, "meta", {NFTA_META_DREG, target}, {NFTA_META_KEY, field.place});
    else if (field.source == CONNTRACK)
        ADD(rule, "ct", {NFTA_CT_DREG, target}, {NFTA_CT_KEY, field.place});
    else if (field.source == ROUTES)
        ADD(rule, "fib", {NFTA_FIB_DREG, target}, {NFTA_FIB_FLAGS, field.place},
            {NFTA_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE});
    else if (field.source == EXTENSION)
        mnl_attr_put_u8(ADD(rule, "exthdr", {NFTA_EXTHDR_DREG, target}, {NFTA_EXTHDR_OFFSET, 0}, {NFTA_EXTHDR_LEN, 1},
                            {NFTA_EXTHDR_FLAGS, NFT_EXTHDR_F_PRESENT}),
                        NFTA_EXTHDR_TYPE, (uint8_t)field.place);
    else
        ADD(rule, "payload", {NFTA_PAYLOAD_DREG, target}, {NFTA_PAYLOAD_BASE, bases[field.source]},
            {NFTA_PAYLOAD_OFFSET, field.place}, {NFTA_PAYLOAD_LEN, field.key.bytes});
}

static void load_value(struct rule *rule, enum vk_value_type type, uint32_t bytes) {
    vk_batch_put_value(ADD(rule, "immediate", {NFTA_IMMEDIATE_DREG, NFT_REG_1}), NFTA_IMMEDIATE_DATA,
                       vk_syntax_value(rule->syntax, type, bytes));
}

static void compare(struct rule *rule, enum nft_cmp_ops op, struct vk_value value) {
    vk_batch_put_value(ADD(rule, "cmp", {NFTA_CMP_SREG, NFT_REG_1}, {NFTA_CMP_OP, op}), NFTA_CMP_DATA, value);
}

static void compare_range(struct rule *rule, bool is_negated, struct vk_value first, struct vk_value last) {
    if (!is_negated) {
        compare(rule, NFT_CMP_GTE, first);
        compare(rule, NFT_CMP_LTE, last);
        return;
    }
    struct nlmsghdr *range = ADD(rule, "range", {NFTA_RANGE_SREG, NFT_REG_1}, {NFTA_RANGE_OP, NFT_RANGE_NEQ});

    vk_batch_put_value(range, NFTA_RANGE_FROM_DATA, first);
    vk_batch_put_value(range, NFTA_RANGE_TO_DATA, last);
}

/* op: how the masked value relates to zero. */
static void compare_bits(struct rule *rule, enum nft_cmp_ops op, struct vk_value mask) {
    struct vk_value zero = {.count = mask.count};
    struct nlmsghdr *bitwise = ADD(rule, "bitwise", {NFTA_BITWISE_SREG, NFT_REG_1}, {NFTA_BITWISE_DREG, NFT_REG_1},
                                   {NFTA_BITWISE_LEN, mask.count});

    vk_batch_put_value(bitwise, NFTA_BITWISE_MASK, mask);
    vk_batch_put_value(bitwise, NFTA_BITWISE_XOR, zero);
    compare(rule, op, zero);
}

static struct nlmsghdr *look_up(struct rule *rule, const char *set, bool is_negated) {
    struct nlmsghdr *lookup =
        ADD(rule, "lookup", {NFTA_LOOKUP_SREG, NFT_REG_1}, {NFTA_LOOKUP_FLAGS, is_negated ? NFT_LOOKUP_F_INV : 0});

    mnl_attr_put_strz(lookup, NFTA_LOOKUP_SET, set);
    return lookup;
}

/* --- matches ------------------------------------------------------------------------------------------------------ */

static void test_protocol(struct rule *rule, enum protocol protocol, const char *test) {
    struct vk_syntax syntax = {.rest = test};

    if (!test) {
        vk_syntax_fail(rule->syntax);
    } else if (*test && !rule->is_tested[protocol]) {
        struct field field = read_field(&syntax);

        load(rule, field, NFT_REG_1);
        compare(rule, NFT_CMP_EQ, vk_syntax_value(&syntax, field.key.type, field.key.bytes));
    }
    rule->is_tested[protocol] = true;
}

/* `ether type` and `meta protocol` differ for a frame with a VLAN tag. The choice between them is that of nft. */
static void require_header(struct rule *rule, struct field field) {
    bool is_bridge = rule->batch->family == NFPROTO_BRIDGE;

    if (field.protocol == ICMP6 || field.source == EXTENSION)
        test_protocol(rule, IP6, is_bridge ? "ether type ip6" : protocol_tests[IP6].in_inet);
    test_protocol(rule, field.protocol,
                  is_bridge ? protocol_tests[field.protocol].in_bridge : protocol_tests[field.protocol].in_inet);
}

static void read_comparison(struct rule *rule, struct vk_key_type key) {
    struct vk_syntax *syntax = rule->syntax;
    bool is_negated = vk_syntax_take(syntax, "!=");

    if (vk_syntax_take(syntax, "@")) {
        look_up(rule, vk_syntax_name(syntax).text, is_negated);
    } else if (vk_syntax_take(syntax, "{")) {
        vk_batch_put_number(look_up(rule, VK_ANONYMOUS_SET, is_negated), NFTA_LOOKUP_SET_ID,
                            vk_batch_anonymous_set(rule->batch, key));
    } else {
        struct vk_value value = vk_syntax_value(syntax, key.type, key.bytes);

        if (!vk_value_is_in_host_order(key.type) && vk_syntax_take(syntax, "-"))
            compare_range(rule, is_negated, value, vk_syntax_value(syntax, key.type, key.bytes));
        else
            compare(rule, is_negated ? NFT_CMP_NEQ : NFT_CMP_EQ, value);
    }
}

/* Loads `first`, which has been read, and the fields that follow it after dots, into consecutive registers. */
static void load_concatenation(struct rule *rule, struct field first) {
    struct field parts[VK_KEY_PARTS_MAX] = {first};
    size_t count = 1;

    while (count < VK_KEY_PARTS_MAX && vk_syntax_take(rule->syntax, "."))
        parts[count++] = read_field(rule->syntax);
    for (size_t i = 0; i < count; i++)
        require_header(rule, parts[i]);
    for (uint32_t i = 0, words = 0; i < count; words += NLMSG_ALIGN(parts[i++].key.bytes) / NFT_REG32_SIZE)
        load(rule, parts[i], i == 0 ? NFT_REG_1 : NFT_REG32_00 + words);
}

static void read_match(struct rule *rule) {
    struct vk_syntax *syntax = rule->syntax;

    rule->is_tested[IP] |= vk_syntax_take(&(struct vk_syntax){.rest = syntax->rest}, "ether type ip");
    rule->is_tested[ARP] |= vk_syntax_take(&(struct vk_syntax){.rest = syntax->rest}, "ether type arp");
    struct field field = read_field(syntax);
    struct vk_key_type key = field.key;

    require_header(rule, field);
    if (vk_syntax_take(&(struct vk_syntax){.rest = syntax->rest}, ".")) {
        load_concatenation(rule, field);
        bool is_negated = vk_syntax_take(syntax, "!=");

        vk_syntax_expect(syntax, "@");
        look_up(rule, vk_syntax_name(syntax).text, is_negated);
        return;
    }
    load(rule, field, NFT_REG_1);
    if (vk_syntax_take(syntax, "vmap @")) {
        vk_batch_put_number(look_up(rule, vk_syntax_name(syntax).text, false), NFTA_LOOKUP_DREG, NFT_REG_VERDICT);
    } else if (vk_syntax_take(syntax, "&")) {
        compare_bits(rule, NFT_CMP_EQ, vk_syntax_value(syntax, key.type, key.bytes));
        vk_syntax_expect(syntax, "== 0");
    } else if (key.type == VK_VALUE_CT_STATE || key.type == VK_VALUE_CT_STATUS || key.type == VK_VALUE_CT_LABEL ||
               key.type == VK_VALUE_TCP_FLAG) {
        compare_bits(rule, NFT_CMP_NEQ, vk_syntax_value(syntax, key.type, key.bytes));
    } else {
        read_comparison(rule, key);
    }
}

/* --- statements --------------------------------------------------------------------------------------------------- */

static bool take_verdict(struct rule *rule) {
    static const struct {
        const char *word;
        int code;
    } verdicts[] = {
        {"accept", NF_ACCEPT}, {"drop", NF_DROP}, {"return", NFT_RETURN}, {"jump", NFT_JUMP}, {"goto", NFT_GOTO}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(verdicts); i++) {
        if (!vk_syntax_take(rule->syntax, verdicts[i].word))
            continue;
        vk_batch_put_verdict(ADD(rule, "immediate", {NFTA_IMMEDIATE_DREG, NFT_REG_VERDICT}), NFTA_IMMEDIATE_DATA,
                             verdicts[i].code, rule->syntax);
        return true;
    }
    return false;
}

void vk_batch_put_limit(struct nlmsghdr *limit, struct vk_syntax *syntax) {
    vk_batch_put_number(limit, NFTA_LIMIT_FLAGS, vk_syntax_take(syntax, "over") ? NFT_LIMIT_F_INV : 0);
    vk_batch_put_number(limit, NFTA_LIMIT_TYPE, NFT_LIMIT_PKTS);
    mnl_attr_put_u64(limit, NFTA_LIMIT_RATE, htobe64(vk_syntax_number(syntax, UINT32_MAX)));
    mnl_attr_put_u64(limit, NFTA_LIMIT_UNIT, htobe64(1));
    vk_syntax_expect(syntax, "/second burst");
    vk_batch_put_number(limit, NFTA_LIMIT_BURST, (uint32_t)vk_syntax_number(syntax, UINT32_MAX));
    vk_syntax_expect(syntax, "packets");
}

static void read_addition(struct rule *rule) {
    struct vk_word set = vk_syntax_name(rule->syntax);

    vk_syntax_expect(rule->syntax, "{");
    load_concatenation(rule, read_field(rule->syntax));
    vk_syntax_expect(rule->syntax, "}");
    mnl_attr_put_strz(ADD(rule, "dynset", {NFTA_DYNSET_SREG_KEY, NFT_REG_1}, {NFTA_DYNSET_OP, NFT_DYNSET_OP_ADD}),
                      NFTA_DYNSET_SET_NAME, set.text);
}

static void read_queue(struct rule *rule) {
    uint16_t number = (uint16_t)vk_syntax_number(rule->syntax, UINT16_MAX);

    mnl_attr_put_u16(add(rule, "queue", &(struct setting){0}), NFTA_QUEUE_NUM, htons(number));
}

/* As iptables-nft writes it; nft has no words for that. See vk_nft_probe_queue. */
static void read_queue_target(struct rule *rule) {
    union {
        struct xt_NFQ_info info;
        uint64_t padded;
    } target = {.padded = 0};
    struct nlmsghdr *message = ADD(rule, "target", {NFTA_TARGET_REV, 0});

    target.info.queuenum = (uint16_t)vk_syntax_number(rule->syntax, UINT16_MAX);
    mnl_attr_put_strz(message, NFTA_TARGET_NAME, "NFQUEUE");
    mnl_attr_put(message, NFTA_TARGET_INFO, sizeof target, &target);
}

static void read_statement(struct rule *rule) {
    if (vk_syntax_take(rule->syntax, "meta priority set")) {
        load_value(rule, VK_VALUE_PRIORITY, sizeof(uint32_t));
        ADD(rule, "meta", {NFTA_META_SREG, NFT_REG_1}, {NFTA_META_KEY, NFT_META_PRIORITY});
    } else if (vk_syntax_take(rule->syntax, "redirect to :")) {
        load_value(rule, VK_VALUE_PORT, sizeof(uint16_t));
        ADD(rule, "redir", {NFTA_REDIR_REG_PROTO_MIN, NFT_REG_1}, {NFTA_REDIR_FLAGS, NF_NAT_RANGE_PROTO_SPECIFIED});
    } else if (vk_syntax_take(rule->syntax, "masquerade")) {
        add(rule, "masq", &(struct setting){0});
    } else if (vk_syntax_take(rule->syntax, "snat ip to")) {
        load(rule, read_field(rule->syntax), NFT_REG_1);
        ADD(rule, "nat", {NFTA_NAT_TYPE, NFT_NAT_SNAT}, {NFTA_NAT_FAMILY, NFPROTO_IPV4},
            {NFTA_NAT_REG_ADDR_MIN, NFT_REG_1});
    } else if (vk_syntax_take(rule->syntax, "tcp window set")) {
        require_header(rule, (struct field){.protocol = TCP, .source = TRANSPORT});
        load_value(rule, VK_VALUE_INTEGER, sizeof(uint16_t));
        ADD(rule, "payload", {NFTA_PAYLOAD_SREG, NFT_REG_1}, {NFTA_PAYLOAD_BASE, NFT_PAYLOAD_TRANSPORT_HEADER},
            {NFTA_PAYLOAD_OFFSET, offsetof(struct tcphdr, window)}, {NFTA_PAYLOAD_LEN, sizeof(uint16_t)},
            {NFTA_PAYLOAD_CSUM_TYPE, NFT_PAYLOAD_CSUM_INET},
            {NFTA_PAYLOAD_CSUM_OFFSET, offsetof(struct tcphdr, check)});
    } else if (vk_syntax_take(rule->syntax, "ct label set")) {
        load_value(rule, VK_VALUE_CT_LABEL, sizeof((struct vk_value){0}).bytes);
        ADD(rule, "ct", {NFTA_CT_SREG, NFT_REG_1}, {NFTA_CT_KEY, NFT_CT_LABELS});
    } else if (vk_syntax_take(rule->syntax, "reject with tcp reset")) {
        ADD(rule, "reject", {NFTA_REJECT_TYPE, NFT_REJECT_TCP_RST});
    } else if (vk_syntax_take(rule->syntax, "reject with icmpx port-unreachable")) {
        mnl_attr_put_u8(ADD(rule, "reject", {NFTA_REJECT_TYPE, NFT_REJECT_ICMPX_UNREACH}), NFTA_REJECT_ICMP_CODE,
                        NFT_REJECT_ICMPX_PORT_UNREACH);
    } else if (vk_syntax_take(rule->syntax, "queue to")) {
        read_queue(rule);
    } else if (vk_syntax_take(rule->syntax, "xt NFQUEUE to")) {
        read_queue_target(rule);
    } else if (vk_syntax_take(rule->syntax, "limit rate")) {
        vk_batch_put_limit(add(rule, "limit", &(struct setting){0}), rule->syntax);
    } else if (vk_syntax_take(rule->syntax, "add @")) {
        read_addition(rule);
    } else if (!take_verdict(rule)) {
        read_match(rule);
    }
}

void vk_batch_rule(struct vk_batch *batch, uint16_t type) {
    struct rule rule = {.batch = batch, .syntax = &batch->syntax, .message = batch->rule};

    vk_batch_begin(batch, rule.message, type, type == NFT_MSG_NEWRULE ? NLM_F_CREATE | NLM_F_APPEND : 0);
    mnl_attr_put_strz(rule.message, NFTA_RULE_TABLE, batch->table.text);
    mnl_attr_put_strz(rule.message, NFTA_RULE_CHAIN, batch->name.text);
    if (type == NFT_MSG_NEWRULE) {
        struct nlattr *expressions = mnl_attr_nest_start(rule.message, NFTA_RULE_EXPRESSIONS);

        for (int i = 0; i < STATEMENTS_MAX && *batch->syntax.rest && *batch->syntax.rest != '\n'; i++)
            read_statement(&rule);
        end_expression(&rule);
        mnl_attr_nest_end(rule.message, expressions);
    }
    vk_batch_append(batch, rule.message);
}
