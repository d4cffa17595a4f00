/* The messages of cocoon-agent's protocol: one JSON object on each line, with data in base64.
 * serial/chunk.h adds data without an encoding. */
#ifndef CG_AGENT_MESSAGE_H
#define CG_AGENT_MESSAGE_H

#include "system/text.h"

#define CG_MESSAGE_BYTES_MAX ((size_t)8 << 20)
#define CG_LINE_DATA_BYTES ((size_t)32 << 10)

enum cg_message_type {
    CG_MESSAGE_UNKNOWN,
    CG_MESSAGE_EXEC,
    CG_MESSAGE_RESEED,
    CG_MESSAGE_STDIN,
    CG_MESSAGE_STDIN_CLOSE
};
struct cg_message {
    enum cg_message_type type;
    struct cg_words argv, env; /* env: NAME=VALUE */
    bool wants_chunks, wants_join;
    const uint8_t *data; /* `decoded`, or a part of a chunk, which is valid until the reader is filled */
    size_t bytes;
    uint8_t *decoded;
};
/* Parses a line without its end. Release *ret with cg_message_done; after a failure it is empty. */
bool cg_message_parse(const char *line, size_t length, struct cg_message *ret);
void cg_message_done(struct cg_message *message);

/* Starts zeroed but for `fd`. The owner frees `buffer`. */
struct cg_reader {
    int fd;
    char *buffer;
    size_t start, searched, end, capacity;
    bool has_chunks;   /* set by the owner */
    size_t chunk_left; /* bytes of the present chunk */
};
enum cg_next { CG_NEXT_MESSAGE, CG_NEXT_INCOMPLETE, CG_NEXT_INVALID };
/* Takes the next buffered message, without reading. */
enum cg_next cg_reader_next(struct cg_reader *reader, struct cg_message *ret);
/* Reads once, after CG_NEXT_INCOMPLETE. Returns false at the end of the stream or after an error. */
bool cg_reader_fill(struct cg_reader *reader);

/* These block, and return false if the peer has gone. `type` is "stdout" or "stderr", with at most
 * CG_LINE_DATA_BYTES. */
bool cg_send_data(int fd, const char *type, const void *data, size_t bytes);
bool cg_send_started(int fd, int pid, bool has_chunks);
bool cg_send_joined(int fd);
bool cg_send_exit(int fd, int code);
/* Neither string may need escaping in JSON. */
bool cg_send_error(int fd, const char *operation, const char *cause);

#endif
