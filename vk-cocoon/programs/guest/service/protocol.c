#include "service/protocol.h"

#include <endian.h>
#include <signal.h>
#include <string.h>

#define NUMBER_MAX ((uint64_t)1 << 62)

struct __attribute__((packed)) header {
    uint8_t type;
    uint32_t channel;
    uint64_t value;
    uint32_t bytes;
};
static_assert(sizeof(struct header) == CG_PACKET_HEADER_BYTES, "the header has no padding");

enum cg_take cg_packet_take(struct cg_buffer *from, struct cg_packet *ret) {
    const char *start = cg_buffer_at(from, from->begin);
    struct header header;

    if (cg_buffer_length(from) < sizeof header)
        return CG_TAKE_INCOMPLETE;
    memcpy(&header, start, sizeof header);
    *ret = (struct cg_packet){header.type, be32toh(header.channel), be64toh(header.value), start + sizeof header,
                              be32toh(header.bytes)};
    if (ret->bytes > CG_PACKET_BYTES_MAX)
        return CG_TAKE_TOO_LARGE;
    if (cg_buffer_length(from) < sizeof header + ret->bytes)
        return CG_TAKE_INCOMPLETE;
    cg_buffer_drop(from, from->begin + sizeof header + ret->bytes);
    return CG_TAKE_PACKET;
}

void cg_packet_put(struct cg_buffer *to, const struct cg_packet *packet) {
    struct header header = {packet->type, htobe32(packet->channel), htobe64(packet->value),
                            htobe32((uint32_t)packet->bytes)};

    cg_buffer_append(to, &header, sizeof header);
    cg_buffer_append(to, packet->payload, packet->bytes);
}

static bool parse_record(const char *record, struct cg_request *request) {
    const struct {
        const char *key;
        struct cg_words *list;
        const char **text;
        char *id;
        uint64_t *number, most;
    } fields[] = {
        {"arg=", .list = &request->argv},
        {"env=", .list = &request->env},
        {"cwd=", .text = &request->directory},
        {"user=", .text = &request->user},
        {"note=", .text = &request->note},
        {"owner=", .id = request->owner},
        {"client=", .id = request->client},
        {"id=", .id = request->id},
        {"call=", .id = request->call},
        {"session=", .number = &request->session, NUMBER_MAX},
        {"previous=", .number = &request->previous, NUMBER_MAX},
        {"origin=", .number = &request->origin, NUMBER_MAX},
        {"timeout=", .number = &request->timeout_ms, NUMBER_MAX},
        {"patience=", .number = &request->patience_ms, NUMBER_MAX},
        {"window=", .number = &request->window_bytes, CG_WINDOW_BYTES},
        {"stdout=", .number = &request->positions[1], NUMBER_MAX},
        {"stderr=", .number = &request->positions[2], NUMBER_MAX},
        {"rows=", .number = &request->rows, UINT16_MAX},
        {"columns=", .number = &request->columns, UINT16_MAX},
        {"signal=", .number = &request->signal, NSIG - 1},
        {"tool=", .number = &request->is_tool, 1},
        {"privileged=", .number = &request->is_privileged, 1},
        {"background=", .number = &request->is_background, 1},
        {"read=", .number = &request->reads, 1},
        {"kill=", .number = &request->kills, 1},
    };

    for (size_t i = 0; i < CG_LENGTH(fields); i++) {
        const char *value = cg_after(record, fields[i].key);

        if (!value)
            continue;
        if (fields[i].number)
            return cg_parse_number(value, fields[i].most, fields[i].number);
        if (fields[i].id)
            return cg_copy(fields[i].id, CG_ID_BYTES, value);
        if (fields[i].text)
            *fields[i].text = value;
        else
            cg_words_add(fields[i].list, value);
        break;
    }
    return true;
}

bool cg_request_parse(const char *payload, size_t bytes, struct cg_request *ret) {
    *ret = (struct cg_request){0};
    if (bytes == 0 || payload[bytes - 1] != '\0')
        return false;
    for (size_t at = 0, count = 0; at < bytes; at += strlen(payload + at) + 1) {
        if (++count > CG_RECORDS_MAX || !parse_record(payload + at, ret))
            return false;
    }
    return true;
}

void cg_request_done(struct cg_request *request) {
    cg_words_done(&request->argv);
    cg_words_done(&request->env);
}
