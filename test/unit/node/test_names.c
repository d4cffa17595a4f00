/* The check of server names and hosts, with a guest that sends whatever it likes. */
#include <check.h>
#include <netinet/tcp.h>
#include <stdio.h>

#include "base/text.h"
#include "names/flows.h"
#include "support/runner.h"

#define START 0xFFFFFFE0U /* the streams soon wrap */
#define LISTED "a.example"
#define GET(host) "GET / HTTP/1.1\r\nHost: " host "\r\n\r\n"
#define POST "POST / HTTP/1.1\r\nHost: " LISTED "\r\n"
#define CHUNKED POST "Transfer-Encoding: chunked\r\n\r\n"
#define LINE(line) line "\r\nHost: " LISTED "\r\n\r\n"
#define SERVER_HELLO "\x16\x03\x03\x00\x26\x02\x00\x00\x46\x03\x03"
#define ORDINARY "................................"
#define RETRY                                                                                                          \
    "\xCF\x21\xAD\x74\xE5\x9A\x61\x11\xBE\x1D\x8C\x02\x1E\x65\xB8\x91\xC2\xA2\x11\x16\x7A\xBB\x8C\x5E\x07\x9E\x09\xE2" \
    "\xC8\xA8\x33\x9C"
#define BYTES(literal) ((struct bytes){(literal), sizeof(literal) - 1})

struct bytes {
    const char *data;
    size_t count;
};

static struct cc_egress_domain domains[] = {{.name = LISTED, .ports = {80, 443}, .port_count = 2},
                                            {.name = "*.wild.example", .ports = {80, 443}, .port_count = 2},
                                            {.name = "plain.example", .ports = {80}, .port_count = 1}};
static struct cc_arena arena;
static struct vk_flows flows;
static struct vk_label label;
static struct vk_ends ends;
static char denial[VK_DENIAL_BYTES];
static int write_result;

static int read_label(void *ctx CC_UNUSED, struct vk_ends of CC_UNUSED, struct vk_label *ret) {
    *ret = label;
    return 0;
}

static int write_label(void *ctx CC_UNUSED, struct vk_ends of CC_UNUSED, struct vk_label written) {
    label = write_result == 0 ? written : label;
    return write_result;
}

static void set_up(void) {
    flows = (struct vk_flows){.store = {read_label, write_label, NULL}};
    write_result = 0;
}

static void tear_down(void) {
    vk_flows_done(&flows);
    cc_arena_done(&arena);
}

static enum vk_verdict judge(struct vk_packet packet, struct bytes bytes, bool is_from_guest) {
    packet.ends = is_from_guest ? ends : vk_ends_reversed(ends);
    packet.data = (const uint8_t *)bytes.data;
    packet.count = bytes.count;
    return vk_flows_judge(&flows, &packet, is_from_guest, &(struct cc_egress){domains, CC_ARRAY_LENGTH(domains)},
                          denial);
}

static enum vk_verdict send_flags(size_t offset, struct bytes bytes, uint8_t flags) {
    return judge((struct vk_packet){.flags = flags, .sequence = START + (uint32_t)offset}, bytes, true);
}

static enum vk_verdict send_at(size_t offset, struct bytes bytes) {
    return send_flags(offset, bytes, TH_ACK);
}

/* The server's first bytes, or none. */
static void reply(size_t acknowledged, struct bytes bytes) {
    struct vk_packet packet = {.flags = TH_ACK, .sequence = 1, .acknowledged = START + (uint32_t)acknowledged};

    ck_assert_int_eq(judge(packet, bytes, false), VK_PASS);
}

static enum vk_verdict accept_at(size_t offset) {
    return judge((struct vk_packet){.flags = TH_SYN | TH_ACK, .acknowledged = START + (uint32_t)offset}, BYTES(""),
                 false);
}

static void connect_to(uint16_t port) {
    ends = (struct vk_ends){1, 0xCB007101, 40000, port};
    ck_assert_int_eq(send_flags(-1, BYTES(""), TH_SYN), VK_PASS);
    ck_assert_int_eq(accept_at(0), VK_PASS);
}

static bool has(enum vk_label_bit bit) {
    return (label.flags & VK_LABEL_FLAG(bit)) != 0;
}

static struct bytes text(const char *data) {
    return (struct bytes){data, strlen(data)};
}

static struct bytes part(struct bytes whole, size_t first, size_t end) {
    return (struct bytes){whole.data + first, end - first};
}

static struct bytes join(struct bytes a, struct bytes b) {
    char *data = cc_arena_alloc(&arena, a.count + b.count + 1);

    memcpy(mempcpy(data, a.data, a.count), b.data, b.count);
    return (struct bytes){data, a.count + b.count};
}

/* The head, a length of two bytes, and the content. */
static struct bytes framed(struct bytes head, struct bytes content) {
    const char length[] = {(char)(content.count >> 8), (char)content.count};

    return join(join(head, (struct bytes){length, sizeof length}), content);
}

static struct bytes name_extension(struct bytes name) {
    return framed(BYTES("\0\0"), framed(BYTES(""), framed(BYTES("\0"), name)));
}

static struct bytes message_with(struct bytes extensions) {
    return framed(BYTES("\1\0"), framed(BYTES("\3\3" ORDINARY "\0\0\2\x13\1\1\0"), extensions));
}

static struct bytes record(struct bytes content) {
    return framed(BYTES("\x16\3\1"), content);
}

static struct bytes message_for(const char *name) {
    return message_with(join(name_extension(text(name)), framed(BYTES("\0\x15"), BYTES("\0\0\0"))));
}

static struct bytes hello_for(const char *name) {
    return record(message_for(name));
}

START_TEST(names__a_hello_is_read_at_every_cut) {
    const char *name = _i ? "b.example" : "X.y.Wild.example";
    struct bytes message = message_for(name);

    for (size_t cut = 1; cut < message.count; cut++) {
        struct bytes stream = join(record(part(message, 0, cut)), record(part(message, cut, message.count)));
        size_t sent = 0;

        vk_flows_done(&flows);
        connect_to(443);
        while (sent < stream.count && send_at(sent, part(stream, sent, sent + 1)) == VK_PASS)
            sent++;
        ck_assert_int_eq(sent < stream.count, _i);
        ck_assert_str_eq(denial,
                         _i ? "denied a connection to \"b.example\": spec.egress.domains does not list it with port 443"
                            : "");
        ck_assert_int_eq(has(VK_LABEL_REFUSED), _i);
        ck_assert_uint_eq(label.entry, _i ? VK_NO_ENTRY : vk_label_entry(&domains[1], 443));
    }
}
END_TEST

START_TEST(names__hellos_that_are_refused) {
    struct bytes listed = name_extension(BYTES(LISTED)), message = message_for(LISTED);
    struct bytes entry = framed(BYTES("\0"), BYTES(LISTED));
    const struct {
        struct bytes stream;
        const char *cause;
    } cases[] = {
        {hello_for("plain.example"), "with port 443"},
        {record(message_with(BYTES(""))), "no server name"},
        {record(framed(BYTES("\1\0"), BYTES("\3\3" ORDINARY "\0\0\2\x13\1\1\0"))), "no server name"},
        {record(message_with(join(listed, listed))), "several server names"},
        {record(message_with(framed(BYTES("\0\0"), framed(BYTES(""), join(entry, entry))))), "malformed"},
        {record(message_with(name_extension(BYTES(LISTED "\0.b.example")))), "not a valid name"},
        {record(message_with(join(listed, BYTES("\0")))), "malformed"},
        {join(record(part(message, 0, 9)), BYTES("\x17\3\3\0\1.")), "malformed"},
        {record(join(message, message_for("b.example"))), "\"b.example\""},
        {record(BYTES("")), "malformed"},
        {record(BYTES("\1\1\0\1")), "more than 64 KiB"},
        {BYTES(GET(LISTED)), "port 443 of 203.0.113.1, which cannot be checked"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(cases); i++) {
        connect_to(443);
        ck_assert_int_eq(send_at(0, cases[i].stream), VK_REFUSE);
        ck_assert_msg(cc_text_contains(denial, cases[i].cause), "%zu: %s", i, denial);
    }
}
END_TEST

START_TEST(names__a_lost_hello_cannot_be_replaced) {
    struct bytes hello = hello_for(LISTED), other = hello_for("b.example");

    connect_to(443);
    ck_assert_int_eq(send_at(9, part(other, 9, other.count)), VK_DROP);
    ck_assert_int_eq(send_at(0, hello), VK_PASS);
    reply(0, BYTES(""));
    reply(hello.count + 2, BYTES(""));
    ck_assert_int_eq(send_at(0, other), VK_DROP);
    reply(9, BYTES(SERVER_HELLO ORDINARY));
    ck_assert_int_eq(send_at(9, part(other, 9, other.count)), VK_DROP);
    ck_assert_int_eq(send_at(9, part(hello, 9, hello.count)), VK_PASS);
    ck_assert(!has(VK_LABEL_RELEASED));
    reply(hello.count, BYTES(""));
    ck_assert(has(VK_LABEL_RELEASED));
    ck_assert_uint_eq(flows.bytes, 0);
}
END_TEST

START_TEST(names__the_hello_after_a_retry_is_checked) {
    struct bytes first = join(hello_for(LISTED), BYTES("\x14\3\3\0\1\1\x17\3\3\0\5early"));
    struct bytes second = hello_for(_i ? "b.example" : LISTED);

    connect_to(443);
    ck_assert_int_eq(send_at(0, first), VK_PASS);
    reply(first.count, BYTES(""));
    reply(first.count, BYTES("\x15\3\3\0\2\1\x70" SERVER_HELLO RETRY));
    ck_assert(!has(VK_LABEL_RELEASED));
    ck_assert_int_eq(send_at(first.count, second), _i ? VK_REFUSE : VK_PASS);
    ck_assert(!has(VK_LABEL_RELEASED));
    reply(first.count + second.count, BYTES(""));
    ck_assert_int_eq(has(VK_LABEL_RELEASED), !_i);
}
END_TEST

START_TEST(names__the_stream_begins_where_the_server_says) {
    struct bytes hello = hello_for(LISTED);

    connect_to(443);
    ck_assert_int_eq(send_flags(-1, hello, TH_SYN), VK_DROP);
    ck_assert_int_eq(send_flags(-1, BYTES(""), TH_SYN), VK_PASS);
    ck_assert_int_eq(send_at(0, hello), VK_PASS);
    reply(hello.count, BYTES(SERVER_HELLO ORDINARY));
    ck_assert(has(VK_LABEL_RELEASED));
    ck_assert_int_eq(send_flags(99, BYTES(""), TH_SYN), VK_PASS);
    ck_assert_uint_eq(label.flags, VK_LABEL_FLAG(VK_LABEL_WATCHED));
    ck_assert_int_eq(accept_at(0), VK_DROP);
    ck_assert_int_eq(send_at(100, hello), VK_DROP);
    ck_assert_int_eq(accept_at(100), VK_PASS);
    ck_assert_int_eq(send_flags(100, BYTES(""), TH_ACK | TH_URG), VK_REFUSE);
}
END_TEST

static const struct {
    const char *stream, *cause;
} requests[] = {
    {GET("A.example.:8080") GET("plain.example"), NULL},
    {"OPTIONS * HTTP/1.0\r\nhost:" LISTED " \r\n\r\n", NULL},
    {"GET http://" LISTED "?x HTTP/1.1\r\nHost: " LISTED "\r\n\r\n", NULL},
    {POST "Content-Length: 35\r\n\r\n" GET("b.example") GET(LISTED), NULL},
    {POST "Transfer-Encoding: chunked\r\n\r\n23\r\n" GET("b.example") "\r\n0\r\n\r\n" GET(LISTED), NULL},
    {GET(LISTED) GET("b.example"), "\"b.example\""},
    {POST "Content-Length: 1\r\n\r\n." GET("b.example"), "\"b.example\""},
    {POST "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n" GET("b.example"), "\"b.example\""},
    {"GET / HTTP/1.1\r\nHost: b.example\r\n", "\"b.example\""},
    {"GET HTTP://b.example/ HTTP/1.1\r\n", "\"b.example\""},
    {GET("203.0.113.1"), "\"203.0.113.1\""},
    {"GET http://" LISTED ":80@b.example/ HTTP/1.1\r\n", "not a valid name"},
    {GET(LISTED ", b.example"), "not a valid name"},
    {GET(""), "not a valid name"},
    {"GET https://b.example/ HTTP/1.1\r\n", "well-formed"},
    {"CONNECT b.example:443 HTTP/1.1\r\n", "CONNECT"},
    {"GET /\r\n", "well-formed"},
    {"GET / HTTP/1.1\n", "well-formed"},
    {"PRI * HTTP/2.0\r\n", "well-formed"},
    {POST " b.example\r\n", "well-formed"},
    {POST "Upgrade: websocket\r\n ,h2c\r\n", "well-formed"},
    {POST "Upgrade: websocket\r\nUpgrade : h2c\r\n", "well-formed"},
    {POST "Upgrade: websocket\r\nAccept: x\rUpgrade: h2c\r\n\r\n", "cannot be checked"},
    {POST "Host : b.example\r\n", "well-formed"},
    {"\x16\3\1", "well-formed"},
    {"GET / HTTP/1.0\r\n\r\n", "no Host"},
    {POST "Host: " LISTED "\r\n\r\n", "exactly one Host"},
    {POST "Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n", "more than one"},
    {POST "Content-Length: 1\r\nContent-Length: 1\r\n\r\n", "more than one"},
    {POST "Content-Length: +1\r\n\r\n", "Content-Length"},
    {POST "Content-Length: 1, 1\r\n\r\n", "Content-Length"},
    {POST "Content-Length:\r\n\r\n", "Content-Length"},
    {POST "Content-Length: 18446744073709551617\r\n\r\n", "Content-Length"},
    {POST "Transfer-Encoding: gzip, chunked\r\n\r\n", "Transfer-Encoding"},
    {POST "Transfer-Encoding: \vchunked\r\n\r\n", "Transfer-Encoding"},
    {LINE("POST / HTTP/1.0\r\nTransfer-Encoding: chunked"), "Transfer-Encoding"},
    {CHUNKED "1\n", "chunk"},
    {CHUNKED "\r\n", "chunk"},
    {CHUNKED ";a\r\n", "chunk"},
    {CHUNKED "1 1\r\n", "chunk"},
    {CHUNKED "0x1\r\n", "chunk"},
    {CHUNKED "10000000000000001\r\n", "chunk"},
    {CHUNKED "ffffffffffffffff\r\n", "chunk"},
    {CHUNKED "1;a\nb\r\n", "chunk"},
    {CHUNKED "1;a=\"\\\"\r\n", "chunk"},
    {CHUNKED "1\r\n..\r\n", "chunk"},
    {CHUNKED "0\r\nGET / HTTP/1.1\r\n", "well-formed"},
    {CHUNKED "0\r\nHost: b.example\r\n", "trailer"},
    {"\r\n" GET("b.example"), "\"b.example\""},
    {"\r" GET(LISTED), "well-formed"},
    {" " GET(LISTED), "well-formed"},
    {"LIST http://b.example HTTP/1.1\r\n", "\"b.example\""},
    {"LIST / HTTP/1.1\r\nHost: b.example\r\n", "\"b.example\""},
    {LINE("GET http://" LISTED "#@b.example/ HTTP/1.1"), "not a valid name"},
    {LINE("GET /\thttp://b.example/ HTTP/1.1"), "well-formed"},
    {LINE("GET @b.example/ HTTP/1.1"), "well-formed"},
    {LINE("GET  / HTTP/1.1"), "well-formed"},
    {LINE("GET / HTTP/1.11"), "well-formed"},
    {LINE("connect / HTTP/1.1"), "CONNECT"},
    {LINE("PRI * HTTP/1.1"), "well-formed"},
};

START_TEST(names__requests) {
    connect_to(80);
    ck_assert_int_eq(send_at(0, text(requests[_i].stream)), requests[_i].cause ? VK_REFUSE : VK_PASS);
    ck_assert_msg(requests[_i].cause ? cc_text_contains(denial, requests[_i].cause) : !*denial, "%s", denial);
}
END_TEST

/* In each, "@" stands for a word that is longer than any server's limit. */
static const char *const unusual_requests[] = {
    LINE("LIST /v1/keys HTTP/1.1"),
    LINE("version-control.2~ / HTTP/1.1"),
    LINE("DESCRIBE / HTTP/1.1"),
    LINE("@ / HTTP/1.1"),
    "\r\n\r\n" GET(LISTED),
    POST "Content-Length: 2\r\n\r\n{}\r\n",
    POST "Content-Length: 2\r\n\r\n{}\n",
    LINE("GET /100%?%zz HTTP/1.1"),
    LINE("GET /a%00b HTTP/1.1"),
    LINE("GET /a#b HTTP/1.1"),
    LINE("GET /\xC3\xA0\xFF\x7F\x1B{|}\\\"<^> HTTP/1.1"),
    LINE("GET /@?@ HTTP/1.1"),
    LINE("GET http://" LISTED ":80/%@ HTTP/1.1"),
    LINE("OPTIONS * HTTP/1.1"),
    LINE("OPTIONS http://" LISTED " HTTP/1.1"),
    LINE("GET / HTTP/1.2"),
    LINE("GET / HTTP/1.0\r\nConnection: keep-alive") LINE("GET / HTTP/1.0"),
    POST "Cookie: @\r\n@: 1\r\nEmpty:\r\n\r\n",
    POST "Name: \x1B\x7F\xFF\r\n\r\n",
    POST "Upgrade: @\r\n\r\n",
    POST "Expect: 102-processing\r\n\r\n",
    POST "Expect: 100-continue\r\nContent-Length:\t2 \r\n\r\n{}",
    CHUNKED "0000000000000002\r\n{}\r\n0\r\n\r\n",
    CHUNKED "A \t\r\n0123456789\r\n2 ; a=\"\\\";\"\r\n{}\r\n0\r\n\r\n",
    CHUNKED "2;signature=@\r\n{}\r\n0;a\r\n\r\n",
    CHUNKED "0\r\nChecksum: @\r\nOther:\r\n\r\n",
};

/* In segments that the server acknowledges. The host of the next request must still be found. */
static void expect_passed(struct bytes stream) {
    enum { SEGMENT_BYTES = 1400 };

    connect_to(80);
    for (size_t at = 0, end; at < stream.count; at = end) {
        end = at + SEGMENT_BYTES < stream.count ? at + SEGMENT_BYTES : stream.count;
        ck_assert_msg(send_at(at, part(stream, at, end)) == VK_PASS, "%s", denial);
        reply(end, BYTES(""));
    }
    ck_assert(has(VK_LABEL_SETTLED));
    ck_assert_int_eq(send_at(stream.count, BYTES(GET(LISTED) GET("b.example"))), VK_REFUSE);
    ck_assert_msg(cc_text_contains(denial, "\"b.example\""), "%s", denial);
}

START_TEST(names__the_server_judges_an_unusual_request) {
    struct bytes stream = BYTES(""), word = text(cc_arena_printf(&arena, "%0100000d", 0));

    for (const char *at = unusual_requests[_i]; *at; at++)
        stream = join(stream, *at == '@' ? word : (struct bytes){at, 1});
    expect_passed(stream);
}
END_TEST

START_TEST(names__a_request_has_any_number_of_headers) {
    struct bytes stream = BYTES(POST);

    for (size_t i = 0; i < 1000; i++)
        stream = join(stream, BYTES("A: 1\r\n"));
    expect_passed(join(stream, BYTES("\r\n")));
}
END_TEST

START_TEST(names__nothing_hides_behind_blanks_or_a_nul) {
    const struct bytes streams[] = {
        text(cc_arena_printf(&arena, "GET / HTTP/1.1\r\nHost: " LISTED "%1000s\r\n", "b.example")),
        text(cc_arena_printf(&arena, "GET http://" LISTED ":%01000d@b.example/ ", 80)),
        text(cc_arena_printf(&arena, POST "Content-Length: 1%1000s\r\n", "0")),
        text(cc_arena_printf(&arena, POST "Transfer-Encoding: chunked%1000s\r\n", ", gzip")),
        BYTES("GET /\0"),
        BYTES(POST "A: \0"),
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(streams); i++) {
        connect_to(80);
        ck_assert_msg(send_at(0, streams[i]) == VK_REFUSE, "stream %zu passed", i);
    }
}
END_TEST

START_TEST(names__the_label_carries_a_connection_between_requests) {
    struct bytes head = BYTES(POST "Content-Length: 100\r\n\r\n"), next = BYTES(GET("plain.example"));
    size_t boundary = head.count + 100;

    connect_to(80);
    ck_assert_int_eq(send_at(0, head), VK_PASS);
    ck_assert(!has(VK_LABEL_SETTLED));
    reply(head.count, BYTES(""));
    ck_assert(has(VK_LABEL_SETTLED) && flows.bytes == 0);
    ck_assert_int_eq(send_at(head.count, BYTES(GET("b.example"))), VK_PASS);
    ck_assert_int_eq(send_at(boundary - 1, join(BYTES("."), next)), VK_PASS);
    ck_assert(!has(VK_LABEL_SETTLED) && label.entry == VK_SEVERAL_ENTRIES);
    ck_assert_int_eq(send_at(boundary, BYTES(GET("b.example"))), VK_DROP);
    ck_assert_int_eq(send_flags(boundary + 20, BYTES(""), TH_ACK | TH_FIN), VK_DROP);
    reply(boundary + next.count, BYTES(""));
    ck_assert_int_eq(send_at(boundary + next.count + (1U << 31), BYTES(GET("b.example"))), VK_DROP);
    ck_assert_int_eq(send_at(boundary + next.count, BYTES(GET("b.example"))), VK_REFUSE);
}
END_TEST

/* Each chunk leaves a span. After each acknowledgement, any later byte but the chunks' data is still held to. */
START_TEST(names__each_of_thousands_of_spans_is_compared) {
    enum { CHUNKS = 4000, CHUNK_BYTES = 6, DATA_AT = 3 };
    struct bytes head = BYTES(POST "Transfer-Encoding: chunked\r\n\r\n");
    struct bytes body = {cc_arena_alloc(&arena, (size_t)CHUNKS * CHUNK_BYTES), (size_t)CHUNKS * CHUNK_BYTES};

    for (size_t at = 0; at < body.count; at++)
        ((char *)body.data)[at] = "1\r\n.\r\n"[at % CHUNK_BYTES];
    connect_to(80);
    ck_assert_int_eq(send_at(0, join(head, body)), VK_PASS);
    for (size_t acknowledged = 0; acknowledged < body.count; acknowledged += body.count / 2 + 1) {
        size_t wrong = 0;

        reply(head.count + acknowledged, BYTES(""));
        for (size_t at = acknowledged; at < body.count; at++) {
            wrong += send_at(head.count + at, BYTES("x")) != (at % CHUNK_BYTES == DATA_AT ? VK_PASS : VK_DROP);
            wrong += send_at(head.count + at, part(body, at, at + 1)) != VK_PASS;
        }
        ck_assert_uint_eq(wrong, 0);
        ck_assert_int_eq(send_at(head.count, body), VK_PASS);
        ck_assert_int_eq(send_at(head.count, join(part(body, 0, body.count - 1), BYTES("x"))), VK_DROP);
    }
    ck_assert_int_eq(send_at(head.count + body.count, BYTES("0\r\n\r\n")), VK_PASS);
    reply(head.count + body.count + 5, BYTES(""));
    ck_assert(has(VK_LABEL_SETTLED));
}
END_TEST

START_TEST(names__a_head_cannot_end_with_the_stream) {
    connect_to(80);
    ck_assert_int_eq(send_flags(0, BYTES("GET / HTTP/1.1\r\nHost: b.example"), TH_ACK | TH_FIN), VK_REFUSE);
}
END_TEST

static const struct {
    const char *before, *protocol, *status;
    bool is_released;
} upgrades[] = {
    {"", "websocket", "101", true},
    {"", "WebSocket\r\nupgrade: websocket", "101", true},
    {"", "websocket", "400", false},
    {GET(LISTED), "websocket", "101", false},
    {"", "h2c", "101", false},
    {"", "websocket\r\nUpgrade: h2c", "101", false},
    {"", "websocket\r\nAccept: */*\r\nUPGRADE:TLS/1.2", "101", false},
    {"", "h2c\r\nUpgrade: websocket", "101", false},
    {"", "websocket, h2c", "101", false},
    {"", "h2c,websocket", "101", false},
    {"", "websocket\r\nUpgrade: websocket h2c", "101", false},
};

START_TEST(names__only_an_accepted_websocket_is_released) {
    struct bytes stream = text(cc_arena_printf(&arena, "%s" POST "Connection: Upgrade\r\nUpgrade: %s\r\n\r\n",
                                               upgrades[_i].before, upgrades[_i].protocol));

    connect_to(80);
    ck_assert_int_eq(send_at(0, stream), VK_PASS);
    reply(stream.count, BYTES(""));
    reply(stream.count, text(cc_arena_printf(&arena, "HTTP/1.1 %s -\r\n\r\n", upgrades[_i].status)));
    ck_assert_int_eq(has(VK_LABEL_RELEASED), upgrades[_i].is_released);
    ck_assert_int_eq(send_at(stream.count, BYTES("PRI * HTTP/2.0\r\n")),
                     upgrades[_i].is_released ? VK_PASS : VK_REFUSE);
}
END_TEST

START_TEST(names__nothing_passes_without_its_label) {
    connect_to(80);
    write_result = CC_NOT_FOUND;
    ck_assert_int_eq(send_at(0, BYTES(GET(LISTED))), VK_DROP);
    ck_assert_int_eq(send_flags(-1, BYTES(""), TH_SYN), VK_PASS);
    write_result = CC_IO;
    ck_assert_int_eq(send_flags(-1, BYTES(""), TH_SYN), VK_DROP);
}
END_TEST

START_TEST(names__memory_is_bounded) {
    struct bytes line = text(cc_arena_printf(&arena, "GET /%060000d", 0)), get = BYTES(GET(LISTED));
    size_t sent = 0;

    connect_to(80);
    while (sent < 1000000 && send_at(sent, get) == VK_PASS)
        sent += get.count;
    ck_assert_uint_lt(sent, VK_FLOW_KEPT_BYTES);
    reply(sent - 1, BYTES(""));
    ck_assert_int_eq(send_at(sent, get), VK_PASS);
    for (ends.source_port = 1; ends.source_port < 200; ends.source_port++) {
        ck_assert(send_flags(-1, BYTES(""), TH_SYN) == VK_PASS && accept_at(0) == VK_PASS &&
                  send_at(0, line) == VK_PASS);
        ck_assert_uint_le(flows.bytes, VK_FLOWS_BYTES_MAX);
    }
    ends.source_port--;
    ck_assert_int_eq(send_at(line.count, part(line, 5, line.count)), VK_PASS);
    ck_assert_int_eq(send_at(2 * line.count - 5, BYTES("0")), VK_DROP);
    ends.source_port = 1;
    label = (struct vk_label){.flags = VK_LABEL_FLAG(VK_LABEL_WATCHED)};
    ck_assert_int_eq(send_at(line.count, BYTES("0")), VK_REFUSE);
    ck_assert(cc_text_contains(denial, "too many unfinished connections"));
}
END_TEST

int main(void) {
    Suite *suite = suite_create("names");
    TCase *tcase = tcase_create("all");

    tcase_add_checked_fixture(tcase, set_up, tear_down);
    tcase_add_loop_test(tcase, names__a_hello_is_read_at_every_cut, 0, 2);
    tcase_add_test(tcase, names__hellos_that_are_refused);
    tcase_add_test(tcase, names__a_lost_hello_cannot_be_replaced);
    tcase_add_loop_test(tcase, names__the_hello_after_a_retry_is_checked, 0, 2);
    tcase_add_test(tcase, names__the_stream_begins_where_the_server_says);
    tcase_add_loop_test(tcase, names__requests, 0, CC_ARRAY_LENGTH(requests));
    tcase_add_loop_test(tcase, names__the_server_judges_an_unusual_request, 0, CC_ARRAY_LENGTH(unusual_requests));
    tcase_add_test(tcase, names__a_request_has_any_number_of_headers);
    tcase_add_test(tcase, names__nothing_hides_behind_blanks_or_a_nul);
    tcase_add_test(tcase, names__the_label_carries_a_connection_between_requests);
    tcase_add_test(tcase, names__each_of_thousands_of_spans_is_compared);
    tcase_add_test(tcase, names__a_head_cannot_end_with_the_stream);
    tcase_add_loop_test(tcase, names__only_an_accepted_websocket_is_released, 0, CC_ARRAY_LENGTH(upgrades));
    tcase_add_test(tcase, names__nothing_passes_without_its_label);
    tcase_add_test(tcase, names__memory_is_bounded);
    suite_add_tcase(suite, tcase);
    return cc_test_suite_main(suite);
}
