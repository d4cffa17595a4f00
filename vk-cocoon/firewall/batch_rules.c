/* Rules: matches and statements as the kernel's expressions. */
#include <netinet/in.h>

#include <libmnl/libmnl.h>
#include <libnftnl/expr.h>
#include <libnftnl/rule.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_nat.h>
#include <linux/netfilter/nf_tables.h>

#include "base/assert.h"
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
    {"ct direction", ANY, CONNTRACK, NFT_CT_DIRECTION, {VK_VALUE_CT_DIRECTION, 1}},
    {"ct state", ANY, CONNTRACK, NFT_CT_STATE, {VK_VALUE_CT_STATE, 4}},
    {"ct status", ANY, CONNTRACK, NFT_CT_STATUS, {VK_VALUE_CT_STATUS, 4}},
    {"fib saddr type", ANY, ROUTES, NFTA_FIB_F_SADDR, {VK_VALUE_ADDRESS_TYPE, 4}},
    {"fib daddr type", ANY, ROUTES, NFTA_FIB_F_DADDR, {VK_VALUE_ADDRESS_TYPE, 4}},
    {"fib daddr . iif type", ANY, ROUTES, NFTA_FIB_F_DADDR | NFTA_FIB_F_IIF, {VK_VALUE_ADDRESS_TYPE, 4}},
};

struct rule {
    struct vk_batch *batch;
    struct vk_syntax *syntax;
    struct nftnl_rule *encoded;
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

/* The rule owns the result. */
static struct nftnl_expr *add(struct rule *rule, const char *name, const struct setting *settings) {
    struct nftnl_expr *expression = nftnl_expr_alloc(name);

    cc_assert(expression);
    for (; settings->attribute != 0; settings++)
        nftnl_expr_set_u32(expression, settings->attribute, settings->number);
    nftnl_rule_add_expr(rule->encoded, expression);
    return expression;
}
#define ADD(rule, name, ...) add(rule, name, (const struct setting[]){__VA_ARGS__, {0}})

static void put(struct nftnl_expr *expression, uint16_t attribute, struct vk_value value) {
    cc_assert(nftnl_expr_set(expression, attribute, value.bytes, value.count) == 0);
}

static void load(struct rule *rule, struct field field, uint32_t target) {
    static const uint32_t bases[] = {[LINK] = NFT_PAYLOAD_LL_HEADER,
                                     [NETWORK] = NFT_PAYLOAD_NETWORK_HEADER,
                                     [TRANSPORT] = NFT_PAYLOAD_TRANSPORT_HEADER};

    if (field.source == META)
        ADD(rule, "meta", {NFTNL_EXPR_META_DREG, target}, {NFTNL_EXPR_META_KEY, field.place});
    else if (field.source == CONNTRACK)
        ADD(rule, "ct", {NFTNL_EXPR_CT_DREG, target}, {NFTNL_EXPR_CT_KEY, field.place});
    else if (field.source == ROUTES)
        ADD(rule, "fib", {NFTNL_EXPR_FIB_DREG, target}, {NFTNL_EXPR_FIB_FLAGS, field.place},
            {NFTNL_EXPR_FIB_RESULT, NFT_FIB_RESULT_ADDRTYPE});
    else if (field.source == EXTENSION)
        nftnl_expr_set_u8(ADD(rule, "exthdr", {NFTNL_EXPR_EXTHDR_DREG, target}, {NFTNL_EXPR_EXTHDR_OFFSET, 0},
                              {NFTNL_EXPR_EXTHDR_LEN, 1}, {NFTNL_EXPR_EXTHDR_FLAGS, NFT_EXTHDR_F_PRESENT}),
                          NFTNL_EXPR_EXTHDR_TYPE, (uint8_t)field.place);
    else
        ADD(rule, "payload", {NFTNL_EXPR_PAYLOAD_DREG, target}, {NFTNL_EXPR_PAYLOAD_BASE, bases[field.source]},
            {NFTNL_EXPR_PAYLOAD_OFFSET, field.place}, {NFTNL_EXPR_PAYLOAD_LEN, field.key.bytes});
}

static void load_value(struct rule *rule, enum vk_value_type type, uint32_t bytes) {
    put(ADD(rule, "immediate", {NFTNL_EXPR_IMM_DREG, NFT_REG_1}), NFTNL_EXPR_IMM_DATA,
        vk_syntax_value(rule->syntax, type, bytes));
}

static void compare(struct rule *rule, enum nft_cmp_ops op, struct vk_value value) {
    put(ADD(rule, "cmp", {NFTNL_EXPR_CMP_SREG, NFT_REG_1}, {NFTNL_EXPR_CMP_OP, op}), NFTNL_EXPR_CMP_DATA, value);
}

static void compare_range(struct rule *rule, bool is_negated, struct vk_value first, struct vk_value last) {
    if (!is_negated) {
        compare(rule, NFT_CMP_GTE, first);
        compare(rule, NFT_CMP_LTE, last);
        return;
    }
    struct nftnl_expr *range =
        ADD(rule, "range", {NFTNL_EXPR_RANGE_SREG, NFT_REG_1}, {NFTNL_EXPR_RANGE_OP, NFT_RANGE_NEQ});

    put(range, NFTNL_EXPR_RANGE_FROM_DATA, first);
    put(range, NFTNL_EXPR_RANGE_TO_DATA, last);
}

/* op: how the masked value relates to zero. */
static void compare_bits(struct rule *rule, enum nft_cmp_ops op, struct vk_value mask) {
    struct vk_value zero = {.count = mask.count};
    struct nftnl_expr *bitwise = ADD(rule, "bitwise", {NFTNL_EXPR_BITWISE_SREG, NFT_REG_1},
                                     {NFTNL_EXPR_BITWISE_DREG, NFT_REG_1}, {NFTNL_EXPR_BITWISE_LEN, mask.count});

    put(bitwise, NFTNL_EXPR_BITWISE_MASK, mask);
    put(bitwise, NFTNL_EXPR_BITWISE_XOR, zero);
    compare(rule, op, zero);
}

static struct nftnl_expr *look_up(struct rule *rule, const char *set, bool is_negated) {
    struct nftnl_expr *lookup = ADD(rule, "lookup", {NFTNL_EXPR_LOOKUP_SREG, NFT_REG_1},
                                    {NFTNL_EXPR_LOOKUP_FLAGS, is_negated ? NFT_LOOKUP_F_INV : 0});

    cc_assert(nftnl_expr_set_str(lookup, NFTNL_EXPR_LOOKUP_SET, set) == 0);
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
        nftnl_expr_set_u32(look_up(rule, VK_ANONYMOUS_SET, is_negated), NFTNL_EXPR_LOOKUP_SET_ID,
                           vk_batch_anonymous_set(rule->batch, key));
    } else {
        struct vk_value value = vk_syntax_value(syntax, key.type, key.bytes);

        if (!vk_value_is_in_host_order(key.type) && vk_syntax_take(syntax, "-"))
            compare_range(rule, is_negated, value, vk_syntax_value(syntax, key.type, key.bytes));
        else
            compare(rule, is_negated ? NFT_CMP_NEQ : NFT_CMP_EQ, value);
    }
}

static void read_match(struct rule *rule) {
    struct vk_syntax *syntax = rule->syntax;

    rule->is_tested[IP] |= vk_syntax_take(&(struct vk_syntax){.rest = syntax->rest}, "ether type ip");
    rule->is_tested[ARP] |= vk_syntax_take(&(struct vk_syntax){.rest = syntax->rest}, "ether type arp");
    struct field field = read_field(syntax);
    struct vk_key_type key = field.key;

    require_header(rule, field);
    if (vk_syntax_take(syntax, ".")) {
        struct field second = read_field(syntax);

        require_header(rule, second);
        load(rule, field, NFT_REG_1);
        load(rule, second, NFT_REG32_00 + NLMSG_ALIGN(key.bytes) / NFT_REG32_SIZE);
        vk_syntax_expect(syntax, "@");
        look_up(rule, vk_syntax_name(syntax).text, false);
        return;
    }
    load(rule, field, NFT_REG_1);
    if (vk_syntax_take(syntax, "vmap @")) {
        nftnl_expr_set_u32(look_up(rule, vk_syntax_name(syntax).text, false), NFTNL_EXPR_LOOKUP_DREG, NFT_REG_VERDICT);
    } else if (vk_syntax_take(syntax, "&")) {
        compare_bits(rule, NFT_CMP_EQ, vk_syntax_value(syntax, key.type, key.bytes));
        vk_syntax_expect(syntax, "== 0");
    } else if (key.type == VK_VALUE_CT_STATE || key.type == VK_VALUE_CT_STATUS || key.type == VK_VALUE_TCP_FLAG) {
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
        struct nftnl_expr *verdict = ADD(rule, "immediate", {NFTNL_EXPR_IMM_DREG, NFT_REG_VERDICT},
                                         {NFTNL_EXPR_IMM_VERDICT, (uint32_t)verdicts[i].code});

        if (verdicts[i].code == NFT_JUMP || verdicts[i].code == NFT_GOTO)
            cc_assert(nftnl_expr_set_str(verdict, NFTNL_EXPR_IMM_CHAIN, vk_syntax_name(rule->syntax).text) == 0);
        return true;
    }
    return false;
}

static void read_limit(struct rule *rule) {
    struct vk_syntax *syntax = rule->syntax;
    struct nftnl_expr *limit = ADD(rule, "limit", {NFTNL_EXPR_LIMIT_TYPE, NFT_LIMIT_PKTS},
                                   {NFTNL_EXPR_LIMIT_FLAGS, vk_syntax_take(syntax, "over") ? NFT_LIMIT_F_INV : 0});

    nftnl_expr_set_u64(limit, NFTNL_EXPR_LIMIT_RATE, vk_syntax_number(syntax, UINT32_MAX));
    nftnl_expr_set_u64(limit, NFTNL_EXPR_LIMIT_UNIT, 1);
    vk_syntax_expect(syntax, "/second burst");
    nftnl_expr_set_u32(limit, NFTNL_EXPR_LIMIT_BURST, (uint32_t)vk_syntax_number(syntax, UINT32_MAX));
    vk_syntax_expect(syntax, "packets");
}

static void read_statement(struct rule *rule) {
    if (vk_syntax_take(rule->syntax, "meta priority set")) {
        load_value(rule, VK_VALUE_PRIORITY, sizeof(uint32_t));
        ADD(rule, "meta", {NFTNL_EXPR_META_SREG, NFT_REG_1}, {NFTNL_EXPR_META_KEY, NFT_META_PRIORITY});
    } else if (vk_syntax_take(rule->syntax, "redirect to :")) {
        load_value(rule, VK_VALUE_PORT, sizeof(uint16_t));
        ADD(rule, "redir", {NFTNL_EXPR_REDIR_REG_PROTO_MIN, NFT_REG_1},
            {NFTNL_EXPR_REDIR_FLAGS, NF_NAT_RANGE_PROTO_SPECIFIED});
    } else if (vk_syntax_take(rule->syntax, "limit rate")) {
        read_limit(rule);
    } else if (!take_verdict(rule)) {
        read_match(rule);
    }
}

void vk_batch_rule(struct vk_batch *batch, uint16_t type) {
    struct rule rule = {.batch = batch, .syntax = &batch->syntax, .encoded = nftnl_rule_alloc()};
    bool is_new = type == NFT_MSG_NEWRULE;

    cc_assert(rule.encoded && nftnl_rule_set_str(rule.encoded, NFTNL_RULE_TABLE, batch->table.text) == 0 &&
              nftnl_rule_set_str(rule.encoded, NFTNL_RULE_CHAIN, batch->name.text) == 0);
    for (int i = 0; is_new && i < STATEMENTS_MAX && *batch->syntax.rest && *batch->syntax.rest != '\n'; i++)
        read_statement(&rule);
    nftnl_rule_nlmsg_build_payload(vk_batch_message(batch, type, is_new ? NLM_F_CREATE | NLM_F_APPEND : 0),
                                   rule.encoded);
    nftnl_rule_free(rule.encoded);
}
