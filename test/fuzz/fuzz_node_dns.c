/* A DNS message, read as a guest's query and as the response to that query: what is written from it reads back the
 * same, and nothing but its name and type goes upstream. */
#include "base/text.h"
#include "dns/message.h"
#include "fuzz/fuzz.h"

#define RESPONSE_BIT 0x80

static void check_query(const struct vk_dns_query *query, struct cc_arena *arena) {
    struct cc_buf written cc_cleanup(cc_buf_done);
    struct vk_dns_query again;

    cc_buf_init(&written, NS_PACKETSZ);
    fuzz_require(vk_dns_query_write(query, &written) && vk_dns_query_parse(written.data, written.len, arena, &again));
    fuzz_require(cc_text_equal(again.spelling, query->name) && again.type == query->type && !again.has_edns);
    fuzz_require(written.len <= NS_HFIXEDSZ + strlen(query->name) + 2 + NS_QFIXEDSZ);
    for (const char *at = query->name; *at; at++)
        fuzz_require(*at > ' ' && *at <= '~');
}

static void check_response(const struct vk_dns_query *query, const struct vk_dns_response *response,
                           struct cc_arena *arena) {
    struct cc_buf written cc_cleanup(cc_buf_done);
    struct vk_dns_response again;

    cc_buf_init(&written, query->udp_bytes);
    vk_dns_response_write(query, response, &written);
    fuzz_require(vk_dns_response_parse(written.data, written.len, query, arena, &again));
    fuzz_require(again.is_truncated || (again.code == response->code && again.count == response->count));
    for (size_t i = 0; i < again.count; i++)
        fuzz_require(again.records[i].bytes == response->records[i].bytes &&
                     memcmp(again.records[i].data, response->records[i].data, again.records[i].bytes) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_dns_query query = {.name = "", .spelling = "", .udp_bytes = NS_PACKETSZ};
    struct vk_dns_response response;
    const uint8_t *as_query = data;

    if (size > 2 && (data[2] & RESPONSE_BIT)) {
        uint8_t *copy = memcpy(cc_arena_alloc(&arena, size), data, size);
        copy[2] ^= RESPONSE_BIT;
        as_query = copy;
    }
    if (vk_dns_query_parse(as_query, size, &arena, &query))
        check_query(&query, &arena);
    if (vk_dns_response_parse(data, size, &query, &arena, &response)) {
        check_response(&query, &response, &arena);
        vk_dns_response_flatten(&response, &query, 1);
        check_response(&query, &response, &arena);
    }
    return 0;
}
