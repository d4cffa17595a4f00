#include "dns/message.h"

#include <resolv.h>
#include <sys/param.h>

#include "base/text.h"

enum {
    FLAG_RESPONSE = 0x8000,
    FLAG_TRUNCATED = 0x0200,
    FLAG_RECURSION_DESIRED = 0x0100,
    FLAG_RECURSION_AVAILABLE = 0x0080,
    POINTER_TO_QUESTION = 0xC000 | NS_HFIXEDSZ,
};

static void put16(struct cc_buf *into, size_t value) {
    cc_buf_append(into, (uint8_t[]){(uint8_t)(value >> 8), (uint8_t)value}, 2);
}

static bool put_name(struct cc_buf *into, const char *name) {
    uint8_t packed[NS_MAXCDNAME];
    int bytes = dn_comp(name, packed, sizeof packed, NULL, NULL);

    return bytes > 0 && cc_buf_append(into, packed, (size_t)bytes) == 0;
}

static bool put_head(struct cc_buf *into, const struct vk_dns_query *query, unsigned flags, size_t records) {
    const size_t header[] = {query->id, flags, 1, records, 0, query->has_edns};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(header); i++)
        put16(into, header[i]);
    bool is_written = put_name(into, query->spelling);
    put16(into, query->type);
    put16(into, ns_c_in);
    return is_written;
}

static void put_edns(struct cc_buf *into) {
    cc_buf_putc(into, 0);
    put16(into, ns_t_opt);
    put16(into, VK_DNS_UDP_BYTES_MAX);
    cc_buf_append(into, (uint8_t[6]){0}, 6);
}

static bool read_question(const void *bytes, size_t count, ns_msg *message, ns_rr *ret) {
    return count >= NS_HFIXEDSZ && count <= VK_DNS_TCP_BYTES_MAX && ns_initparse(bytes, (int)count, message) == 0 &&
           ns_msg_getflag(*message, ns_f_opcode) == ns_o_query && ns_msg_count(*message, ns_s_qd) == 1 &&
           ns_parserr(message, ns_s_qd, 0, ret) == 0 && ret->rr_class == ns_c_in;
}

bool vk_dns_query_parse(const void *bytes, size_t count, struct cc_arena *arena, struct vk_dns_query *ret) {
    ns_msg message;
    ns_rr record;

    if (!read_question(bytes, count, &message, &record) || ns_msg_getflag(message, ns_f_qr))
        return false;
    char *name = cc_arena_strdup(arena, record.name);
    for (char *at = name; *at; at++)
        if (*at >= 'A' && *at <= 'Z')
            *at = (char)(*at - 'A' + 'a');
    *ret = (struct vk_dns_query){.id = ns_msg_id(message),
                                 .type = record.type,
                                 .name = name,
                                 .spelling = cc_arena_strdup(arena, record.name),
                                 .wants_recursion = ns_msg_getflag(message, ns_f_rd),
                                 .udp_bytes = NS_PACKETSZ};
    ret->has_edns = ns_parserr(&message, ns_s_ar, 0, &record) == 0 && record.type == ns_t_opt;
    if (ret->has_edns && record.rr_class > NS_PACKETSZ)
        ret->udp_bytes = MIN(record.rr_class, VK_DNS_UDP_BYTES_MAX);
    return true;
}

bool vk_dns_query_write(const struct vk_dns_query *query, struct cc_buf *into) {
    struct vk_dns_query plain = {.id = query->id, .type = query->type, .spelling = query->name};

    return put_head(into, &plain, FLAG_RECURSION_DESIRED, 0);
}

/* Where a record's data has names that a server may have compressed. */
struct layout {
    size_t offset, names;
};

static struct layout layout_of(uint16_t type) {
    switch (type) {
    case ns_t_cname:
    case ns_t_ns:
    case ns_t_ptr:
    case ns_t_mb:
    case ns_t_md:
    case ns_t_mf:
    case ns_t_mg:
    case ns_t_mr:
        return (struct layout){0, 1};
    case ns_t_soa:
    case ns_t_minfo:
        return (struct layout){0, 2};
    case ns_t_mx:
        return (struct layout){2, 1};
    case ns_t_srv:
        return (struct layout){6, 1};
    default:
        return (struct layout){0, 0};
    }
}

/* ret_name: the last name in the record's data, if it has one. */
static bool copy_record(const ns_msg *message, const ns_rr *record, struct cc_arena *arena, struct vk_dns_record *ret,
                        char ret_name[NS_MAXDNAME]) {
    struct layout layout = layout_of(record->type);
    size_t used = layout.offset;
    struct cc_buf data cc_cleanup(cc_buf_done);

    cc_buf_init(&data, UINT16_MAX);
    if (used > record->rdlength || (record->type == ns_t_a && record->rdlength != NS_INADDRSZ))
        return false;
    cc_buf_append(&data, record->rdata, used);
    for (size_t i = 0; i < layout.names; i++) {
        int bytes = dn_expand(ns_msg_base(*message), ns_msg_end(*message), record->rdata + used, ret_name, NS_MAXDNAME);
        if (bytes < 0 || used + (size_t)bytes > record->rdlength || !put_name(&data, ret_name))
            return false;
        used += (size_t)bytes;
    }
    cc_buf_append(&data, record->rdata + used, record->rdlength - used);
    *ret = (struct vk_dns_record){.type = record->type,
                                  .ttl_s = record->ttl,
                                  .bytes = data.len,
                                  .data = memcpy(cc_arena_alloc(arena, data.len + 1), data.data, data.len)};
    return true;
}

/* Records of other names are ignored, so that a response cannot open addresses beside those that were asked for. */
static bool read_records(ns_msg *message, const struct vk_dns_query *query, struct cc_arena *arena,
                         struct vk_dns_response *ret) {
    size_t count = MIN((size_t)ns_msg_count(*message, ns_s_an), VK_DNS_RECORDS_MAX), aliases = 0;
    const char *owner = query->name;
    char target[NS_MAXDNAME];
    ns_rr record;

    ret->records = CC_ARENA_ARRAY(arena, struct vk_dns_record, count + VK_DNS_ALIASES_MAX);
    for (size_t next = 0; next < count;) {
        if (ns_parserr(message, ns_s_an, (int)next++, &record) != 0)
            return false;
        bool is_alias = record.type == ns_t_cname && query->type != ns_t_cname && ret->count == aliases;
        if (record.rr_class != ns_c_in || !cc_text_equal_fold(record.name, owner) ||
            (!is_alias && record.type != query->type))
            continue;
        if ((is_alias && aliases == VK_DNS_ALIASES_MAX) ||
            !copy_record(message, &record, arena, &ret->records[ret->count], target))
            return false;
        ret->records[ret->count++].owner = owner;
        if (is_alias) {
            owner = cc_arena_strdup(arena, target);
            aliases++;
            next = 0; /* the chain may be in any order */
        }
    }
    return true;
}

bool vk_dns_response_parse(const void *bytes, size_t count, const struct vk_dns_query *query, struct cc_arena *arena,
                           struct vk_dns_response *ret) {
    const uint8_t *header = bytes;
    ns_msg message;
    ns_rr question;

    if (count < NS_HFIXEDSZ || ns_get16(header) != query->id || !(ns_get16(header + 2) & FLAG_RESPONSE))
        return false;
    /* A truncated message may end in the middle of a record. */
    *ret = (struct vk_dns_response){.is_truncated = ns_get16(header + 2) & FLAG_TRUNCATED};
    if (ret->is_truncated)
        return true;
    if (!read_question(bytes, count, &message, &question) || question.type != query->type ||
        !cc_text_equal_fold(question.name, query->name))
        return false;
    ret->code = ns_msg_getflag(message, ns_f_rcode);
    return ret->code != ns_r_noerror || read_records(&message, query, arena, ret);
}

void vk_dns_response_flatten(struct vk_dns_response *response, const struct vk_dns_query *query, uint32_t ttl_s) {
    size_t kept = 0;

    for (size_t i = 0; i < response->count; i++)
        ttl_s = MIN(ttl_s, response->records[i].ttl_s);
    for (size_t i = 0; i < response->count; i++) {
        struct vk_dns_record record = response->records[i];
        record.owner = query->name;
        record.ttl_s = ttl_s;
        if (record.type == query->type)
            response->records[kept++] = record;
    }
    response->count = kept;
}

static void put_record(struct cc_buf *into, const struct vk_dns_query *query, const struct vk_dns_record *record) {
    if (cc_text_equal(record->owner, query->name))
        put16(into, POINTER_TO_QUESTION);
    else
        put_name(into, record->owner);
    put16(into, record->type);
    put16(into, ns_c_in);
    put16(into, record->ttl_s >> 16);
    put16(into, record->ttl_s);
    put16(into, record->bytes);
    cc_buf_append(into, record->data, record->bytes);
}

static void put_response(struct cc_buf *into, const struct vk_dns_query *query,
                         const struct vk_dns_response *response) {
    unsigned flags = FLAG_RESPONSE | FLAG_RECURSION_AVAILABLE | (unsigned)response->code;

    if (query->wants_recursion)
        flags |= FLAG_RECURSION_DESIRED;
    if (response->is_truncated)
        flags |= FLAG_TRUNCATED;
    put_head(into, query, flags, response->count);
    for (size_t i = 0; i < response->count; i++)
        put_record(into, query, &response->records[i]);
    if (query->has_edns)
        put_edns(into);
}

void vk_dns_response_write(const struct vk_dns_query *query, const struct vk_dns_response *response,
                           struct cc_buf *into) {
    put_response(into, query, response);
    if (!into->overflown)
        return;
    cc_buf_clear(into);
    put_response(into, query, &(struct vk_dns_response){.code = response->code, .is_truncated = true});
}

uint32_t vk_dns_record_address(const struct vk_dns_record *record) {
    return (uint32_t)ns_get32(record->data);
}
