/* A local file that is being sent, whose size must be announced first. It blocks on the disk. */
#ifndef KC_FILES_SOURCE_FILE_H
#define KC_FILES_SOURCE_FILE_H

#include <sys/types.h>

#include "aio/io.h"
#include "base/buf.h"

/* The most that is read of a file that reports a wrong size, as those in /proc and /sys do. */
#define KC_UNSIZED_BYTES_MAX ((size_t)64 << 20)

struct kc_source_file {
    int fd;
    int64_t bytes; /* a file that grows is sent with this size */
    mode_t mode;   /* without set-id bits */
    struct cc_buf content;
    const char *failure; /* a constant string, once opening or reading has failed */
};

/* Follows no link at the end of the path. Returns false with `failure` and errno. Close it in either case. */
bool kc_source_file_open(struct kc_source_file *file, const char *path);
/* The sink's errors. If the file shrinks or cannot be read, it returns 0 early, with `failure`. */
CC_YIELDS CC_MUST_USE int kc_source_file_send(struct kc_source_file *file, const struct cc_writer *sink,
                                              struct cc_err *err);
void kc_source_file_close(struct kc_source_file *file);

#endif
