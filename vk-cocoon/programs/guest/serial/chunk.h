/* Data without an encoding, between cocoon-guest and cocoon-qemu.
 *
 * A host that knows it adds "chunks":true to its exec, and sends no input before the first response. Other agents
 * ignore that field. cocoon-guest responds with `started` and the same field. From then on, either side may send a
 * chunk in place of a line: the number of the stream (0, 1 or 2), a length of 3 bytes with the high one first, and that
 * many bytes.
 *
 * If the exec also has "join":true and is the built-in call `session`, the response is {"type":"joined"} instead. All
 * later bytes of the connection are that call's input and output, and its end stands for the exit code 1. */
#ifndef CG_SERIAL_CHUNK_H
#define CG_SERIAL_CHUNK_H

#include <stddef.h>
#include <stdint.h>

#define CG_CHUNK_HEADER_BYTES 4
#define CG_CHUNK_SEND_BYTES ((size_t)256 << 10) /* a receiver takes any length, in parts */
#define CG_JOINED_EXIT_CODE 1

static inline void cg_chunk_put_header(uint8_t header[CG_CHUNK_HEADER_BYTES], int stream, size_t bytes) {
    header[0] = (uint8_t)stream;
    header[1] = (uint8_t)(bytes >> 16);
    header[2] = (uint8_t)(bytes >> 8);
    header[3] = (uint8_t)bytes;
}

static inline size_t cg_chunk_length(const uint8_t header[CG_CHUNK_HEADER_BYTES]) {
    return (size_t)header[1] << 16 | (size_t)header[2] << 8 | header[3];
}

#endif
