/* The agent's messages: the path for bulk input agrees with the JSON parser, and any data survives a round trip. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "serial/chunk.h"
#include "agent/message.h"
#include "fuzz/fuzz.h"
#include "system/io.h"

static void compare_paths(const uint8_t *data, size_t size) {
    char *indented CG_AUTO_FREE = cg_resize(NULL, size + 1);
    struct cg_message a, b;

    indented[0] = ' ';
    memcpy(indented + 1, data, size);
    bool is_valid = cg_message_parse((const char *)data, size, &a);

    fuzz_require(is_valid == cg_message_parse(indented, size + 1, &b));
    fuzz_require(a.type == b.type && a.bytes == b.bytes && (a.bytes == 0 || memcmp(a.data, b.data, a.bytes) == 0));
    for (size_t i = 0; i < a.env.count; i++)
        fuzz_require(strchr(a.env.items[i], '=') > a.env.items[i]);
    cg_message_done(&a);
    cg_message_done(&b);
}

/* The input follows its own encoding in one stream. */
static void read_stream(const uint8_t *data, size_t size) {
    int fd CG_AUTO_CLOSE = memfd_create("stream", 0);
    size_t chunk = MIN(size, CG_LINE_DATA_BYTES), count = 0;
    struct cg_reader reader = {.fd = fd};
    enum cg_next next = CG_NEXT_INCOMPLETE;
    struct cg_message message;

    fuzz_require(cg_send_data(fd, "stdout", data, chunk) && cg_write_all(fd, data, size) &&
                 lseek(fd, 0, SEEK_SET) == 0);
    while (next == CG_NEXT_INCOMPLETE && cg_reader_fill(&reader)) {
        while ((next = cg_reader_next(&reader, &message)) == CG_NEXT_MESSAGE) {
            if (count++ == 0)
                fuzz_require(message.bytes == chunk && memcmp(message.data, data, chunk) == 0);
            cg_message_done(&message);
        }
    }
    fuzz_require(count > 0);
    free(reader.buffer);
}

/* The input as one chunk, and then as it is. A small buffer splits both anywhere. */
static void read_chunks(const uint8_t *data, size_t size) {
    int fd CG_AUTO_CLOSE = memfd_create("stream", 0);
    size_t chunk = MIN(size, CG_CHUNK_SEND_BYTES), taken = 0, capacity = CG_CHUNK_HEADER_BYTES + size % 13;
    struct cg_reader reader = {.fd = fd, .has_chunks = true, .buffer = cg_resize(NULL, capacity), .capacity = capacity};
    enum cg_next next = CG_NEXT_INCOMPLETE;
    uint8_t header[CG_CHUNK_HEADER_BYTES];
    struct cg_message message;

    cg_chunk_put_header(header, STDIN_FILENO, chunk);
    fuzz_require(cg_write_all(fd, header, sizeof header) && cg_write_all(fd, data, chunk) &&
                 cg_write_all(fd, data, size) && lseek(fd, 0, SEEK_SET) == 0);
    while (next == CG_NEXT_INCOMPLETE && cg_reader_fill(&reader)) {
        while ((next = cg_reader_next(&reader, &message)) == CG_NEXT_MESSAGE) {
            if (taken < chunk)
                fuzz_require(message.bytes <= chunk - taken && memcmp(message.data, data + taken, message.bytes) == 0);
            taken += message.bytes;
            cg_message_done(&message);
        }
    }
    fuzz_require(taken >= chunk && taken <= chunk + size);
    free(reader.buffer);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    compare_paths(data, size);
    read_stream(data, size);
    read_chunks(data, size);
    return 0;
}
