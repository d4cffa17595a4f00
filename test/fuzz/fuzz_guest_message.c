/* The agent's messages: the path for bulk input agrees with the JSON parser, and any data survives a round trip. */
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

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
    size_t chunk = MIN(size, CG_CHUNK_BYTES), count = 0;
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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    compare_paths(data, size);
    read_stream(data, size);
    return 0;
}
