/* The frames of cocoon-agent's protocol: one JSON object on each line, with data in base64. */
#ifndef CG_AGENT_FRAME_H
#define CG_AGENT_FRAME_H

#include "system/text.h"

#define CG_FRAME_BYTES_MAX ((size_t)8 << 20)
#define CG_CHUNK_BYTES ((size_t)32 << 10)

enum cg_frame_type { CG_FRAME_UNKNOWN, CG_FRAME_EXEC, CG_FRAME_RESEED, CG_FRAME_STDIN, CG_FRAME_STDIN_CLOSE };
struct cg_frame {
    enum cg_frame_type type;
    struct cg_words argv, env; /* env: NAME=VALUE */
    uint8_t *data;
    size_t bytes;
};
/* Parses a line without its end. Release *ret with cg_frame_done; after a failure it is empty. */
bool cg_frame_parse(const char *line, size_t length, struct cg_frame *ret);
void cg_frame_done(struct cg_frame *frame);

/* Starts zeroed but for `fd`. The owner frees `buffer`. */
struct cg_reader {
    int fd;
    char *buffer;
    size_t start, searched, end, capacity;
};
enum cg_next { CG_NEXT_FRAME, CG_NEXT_INCOMPLETE, CG_NEXT_INVALID };
/* Takes the next buffered frame, without reading. */
enum cg_next cg_reader_next(struct cg_reader *reader, struct cg_frame *ret);
/* Reads once, after CG_NEXT_INCOMPLETE. Returns false at the end of the stream or after an error. */
bool cg_reader_fill(struct cg_reader *reader);

/* These block, and return false if the peer has gone. `type` is "stdout" or "stderr", with at most CG_CHUNK_BYTES. */
bool cg_send_data(int fd, const char *type, const void *data, size_t bytes);
bool cg_send_started(int fd, int pid);
bool cg_send_exit(int fd, int code);
/* Neither string may need escaping in JSON. */
bool cg_send_error(int fd, const char *operation, const char *cause);

#endif
