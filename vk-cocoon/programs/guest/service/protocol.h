/* The frames between a client and the command service. docs/internals/guest-program.md defines them. Pure. */
#ifndef CG_SERVICE_PROTOCOL_H
#define CG_SERVICE_PROTOCOL_H

#include "system/buffer.h"
#include "system/text.h"

#define CG_SESSION_VERSION 1
#define CG_PACKET_HEADER_BYTES 17
#define CG_PACKET_BYTES_MAX ((size_t)8 << 20) /* of a payload; Linux takes at most 6 MiB of arguments */
#define CG_RECORDS_MAX ((size_t)1 << 18)
#define CG_DATA_BYTES ((size_t)64 << 10)   /* of a payload that the service sends */
#define CG_WINDOW_BYTES ((size_t)2 << 20)  /* of each stream, unacknowledged */
#define CG_BATCH_BYTES ((size_t)256 << 10) /* that the service moves in one system call */
#define CG_ID_BYTES 65
#define CG_NOTE_BYTES 4000 /* the rest is not kept */

enum cg_packet_type {
    CG_PACKET_STDIN, /* these three are data in one direction, and its acknowledgement in the other */
    CG_PACKET_STDOUT,
    CG_PACKET_STDERR,
    CG_PACKET_STDIN_END,
    CG_PACKET_HELLO,
    CG_PACKET_OPEN,
    CG_PACKET_CLOSE,
    CG_PACKET_PING,
    CG_PACKET_EXIT,
    CG_PACKET_LOST
};
struct cg_packet {
    uint8_t type;
    uint32_t channel;
    uint64_t value;
    const char *payload;
    size_t bytes;
};
enum cg_take { CG_TAKE_PACKET, CG_TAKE_INCOMPLETE, CG_TAKE_TOO_LARGE };
/* The payload is valid until the buffer grows. */
enum cg_take cg_packet_take(struct cg_buffer *from, struct cg_packet *ret);
void cg_packet_put(struct cg_buffer *to, const struct cg_packet *packet);

/* The records of HELLO and OPEN. What is absent is empty, NULL or 0. */
struct cg_request {
    char owner[CG_ID_BYTES], client[CG_ID_BYTES], id[CG_ID_BYTES], call[CG_ID_BYTES];
    const char *directory, *user, *note; /* in the payload */
    struct cg_words argv, env;
    uint64_t session, previous, origin;
    uint64_t timeout_ms, patience_ms, window_bytes, rows, columns, signal, positions[3];
    uint64_t is_tool, is_privileged, is_background, reads, kills;
};
/* Unknown records are ignored. Release *ret with cg_request_done, also after a failure. */
bool cg_request_parse(const char *payload, size_t bytes, struct cg_request *ret);
void cg_request_done(struct cg_request *request);

#endif
