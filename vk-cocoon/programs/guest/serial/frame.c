#include "serial/frame.h"

#include <string.h>
#include <sys/param.h>

enum { LITERAL, START, END, ESCAPE = 0xFF };

#define EACH_BYTE(value) (UINT64_C(0x0101010101010101) * (value))

/* Copies the bytes before the first ESCAPE, and returns their number. It may overwrite all `count` bytes of `into`.
 * Binary data has an ESCAPE every 256 bytes, and calls of memchr and memcpy for each are slow in an emulated guest. */
[[gnu::always_inline]] static inline size_t copy_run(uint8_t *into, const uint8_t *bytes, size_t count) {
    size_t run = 0;

    for (uint64_t word; run + sizeof word <= count; run += sizeof word) {
        memcpy(&word, bytes + run, sizeof word);
        memcpy(into + run, &word, sizeof word);
        uint64_t escapes = ((word & EACH_BYTE(0x7F)) + EACH_BYTE(1)) & word & EACH_BYTE(0x80);

        if (escapes)
            return run + (size_t)__builtin_ctzll(escapes) / 8;
    }
    for (; run < count && bytes[run] != ESCAPE; run++)
        into[run] = bytes[run];
    return run;
}

static uint8_t *put_escaped(uint8_t *into, const uint8_t *bytes, size_t count) {
    for (;;) {
        size_t run = copy_run(into, bytes, count);

        if (run == count)
            return into + run;
        into[run] = ESCAPE;
        into[run + 1] = LITERAL;
        into += run + 2;
        bytes += run + 1;
        count -= run + 1;
    }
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

/* Takes bytes up to and including an ESCAPE that is not a whole literal. Drops a frame that is too long. */
static const uint8_t *take_content(struct cg_frame_decoder *decoder, const uint8_t *at, const uint8_t *end) {
    uint8_t *frame = (uint8_t *)&decoder->frame;
    size_t used = decoder->used;

    while (decoder->is_in_frame) {
        size_t run = copy_run(frame + used, at, MIN((size_t)(end - at), sizeof decoder->frame - used));

        at += run;
        used += run;
        if (end - at < 2 || at[1] != LITERAL || used == sizeof decoder->frame)
            break;
        frame[used++] = ESCAPE;
        at += 2;
    }
    decoder->used = used;
    if (at < end && *at != ESCAPE)
        decoder->is_in_frame = false;
    const uint8_t *escape = memchr(at, ESCAPE, (size_t)(end - at));

    decoder->is_escaped = escape != NULL;
    return escape ? escape + 1 : end;
}

bool cg_frame_decode(struct cg_frame_decoder *decoder, const uint8_t **at, const uint8_t *end,
                     size_t *ret_payload_bytes) {
    while (*at < end) {
        if (!decoder->is_escaped) {
            *at = take_content(decoder, *at, end);
            continue;
        }
        uint8_t code = *(*at)++;

        decoder->is_escaped = code == ESCAPE; /* the stream was cut after the first one */
        if (code == LITERAL) {
            decoder->is_in_frame &= decoder->used < sizeof decoder->frame;
            if (decoder->is_in_frame)
                ((uint8_t *)&decoder->frame)[decoder->used++] = ESCAPE;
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
