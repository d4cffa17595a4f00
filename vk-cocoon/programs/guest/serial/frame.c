#include "serial/frame.h"

#include <string.h>

/* UTF-8 never contains ESCAPE, so the agent's JSON is copied in one piece. */
enum { LITERAL, START, END, ESCAPE = 0xFF };

static uint8_t *put_escaped(uint8_t *into, const uint8_t *bytes, size_t count) {
    while (count > 0) {
        const uint8_t *escape = memchr(bytes, ESCAPE, count);
        size_t run = escape ? (size_t)(escape - bytes) + 1 : count;

        into = mempcpy(into, bytes, run);
        if (escape)
            *into++ = LITERAL;
        bytes += run;
        count -= run;
    }
    return into;
}

size_t cg_frame_encode(uint8_t *into, const struct cg_frame_header *header, const uint8_t *payload, size_t count) {
    uint8_t *at = into;

    *at++ = ESCAPE;
    *at++ = START;
    at = put_escaped(at, (const uint8_t *)header, sizeof *header);
    at = put_escaped(at, payload, count);
    *at++ = ESCAPE;
    *at++ = END;
    return (size_t)(at - into);
}

static void append(struct cg_frame_decoder *decoder, const uint8_t *bytes, size_t count) {
    if (count > sizeof decoder->frame - decoder->used)
        decoder->is_in_frame = false;
    if (!decoder->is_in_frame)
        return;
    memcpy((uint8_t *)&decoder->frame + decoder->used, bytes, count);
    decoder->used += count;
}

bool cg_frame_decode(struct cg_frame_decoder *decoder, const uint8_t **at, const uint8_t *end,
                     size_t *ret_payload_bytes) {
    while (*at < end) {
        if (!decoder->is_escaped) {
            const uint8_t *escape = memchr(*at, ESCAPE, (size_t)(end - *at));

            append(decoder, *at, (size_t)((escape ? escape : end) - *at));
            decoder->is_escaped = escape != NULL;
            *at = escape ? escape + 1 : end;
            continue;
        }
        uint8_t code = *(*at)++;

        decoder->is_escaped = code == ESCAPE; /* the stream was cut after the first one */
        if (code == LITERAL) {
            append(decoder, &(uint8_t){ESCAPE}, 1);
            continue;
        }
        size_t used = decoder->is_in_frame ? decoder->used : 0;

        decoder->is_in_frame = code == START;
        decoder->used = 0;
        if (code == END && used >= sizeof decoder->frame.header) {
            *ret_payload_bytes = used - sizeof decoder->frame.header;
            return true;
        }
    }
    return false;
}
