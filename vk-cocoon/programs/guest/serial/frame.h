/* Frames on a byte stream that may be cut anywhere: by a snapshot, or by a restart of either end.
 *
 * On the wire, FF 01 starts a frame, FF 02 ends it, and FF 00 is the byte FF. A start discards an unfinished frame, so
 * bytes from before a cut are never joined with bytes from after it. Snapshots contain the guest's end: this format
 * must stay readable. */
#ifndef CG_SERIAL_FRAME_H
#define CG_SERIAL_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CG_FRAME_PAYLOAD_MAX ((size_t)32000)

/* Receivers ignore other types. */
enum cg_frame_type {
    CG_FRAME_HELLO = 1, /* from the guest: it has restarted and needs a RESET */
    CG_FRAME_RESET,     /* from the host: close all sessions and use this epoch */
    CG_FRAME_READY,     /* from the guest: the response to RESET */
    CG_FRAME_OPEN,      /* from the host */
    CG_FRAME_DATA,
    CG_FRAME_CREDIT, /* `value` more bytes may be sent */
    CG_FRAME_CLOSE,
};

/* Little-endian, like both ends. */
struct cg_frame_header {
    uint64_t epoch, session;
    uint32_t type, value;
};

struct cg_frame {
    struct cg_frame_header header;
    uint8_t payload[CG_FRAME_PAYLOAD_MAX];
};

#define CG_FRAME_WIRE_BYTES(payload_bytes) (2 * (sizeof(struct cg_frame_header) + (payload_bytes)) + 4)

/* Writes at most CG_FRAME_WIRE_BYTES(count) bytes and returns their number. */
size_t cg_frame_encode(uint8_t *into, const struct cg_frame_header *header, const uint8_t *payload, size_t count);

/* Starts zeroed. */
struct cg_frame_decoder {
    size_t used;
    bool is_in_frame, is_escaped;
    struct cg_frame frame;
};

/* Advances *at. True when decoder->frame is complete, until the next call; false when the input is used up. Malformed
 * and oversized frames are skipped. */
bool cg_frame_decode(struct cg_frame_decoder *decoder, const uint8_t **at, const uint8_t *end,
                     size_t *ret_payload_bytes);

#endif
