/* Files and directory trees. All of it blocks, and only ch_await_lock yields. Errors name the path. */
#ifndef CH_SYSTEM_FILES_H
#define CH_SYSTEM_FILES_H

#include "base/error.h"
#include "base/strmap.h"

#define CH_TEXT_BYTES_MAX 65536

bool ch_exists(const char *path);
/* In the arena; "" if the file cannot be read or is longer than CH_TEXT_BYTES_MAX. */
const char *ch_read_text(const char *path, struct cc_arena *arena);
/* Likewise, up to the first newline. */
const char *ch_read_line(const char *path, struct cc_arena *arena);
/* Replaces the file unless it has this text. Its directory is created if needed. */
CC_MUST_USE int ch_write_text(const char *path, const char *text, struct cc_err *err);
/* Adds the paths that match the glob below the directory. A directory that cannot be read is an error. */
CC_MUST_USE int ch_find(const char *directory, const char *pattern, struct cc_arena *arena, struct cc_strlist *ret,
                        struct cc_err *err);
/* Directories, files and symbolic links, each synced. `to` must not exist. */
CC_MUST_USE int ch_copy_tree(const char *from, const char *to, struct cc_err *err);
/* A missing path is fine. It follows no link and enters no other file system. */
CC_MUST_USE int ch_remove_tree(const char *path, struct cc_err *err);
/* renameat2(2), after which the directory of `to` is synced. */
CC_MUST_USE int ch_rename(const char *from, const char *to, unsigned flags, struct cc_err *err);
/* Removes `scratch`, and then the tree by way of that name, so that a crash leaves no part of it at `path`. Both are in
 * one directory, and may be missing. */
CC_MUST_USE int ch_discard_tree(const char *path, const char *scratch, struct cc_err *err);
/* Locks a file or directory until the caller closes *ret_fd. EXISTS while another process has it, or NOT_FOUND. */
CC_MUST_USE int ch_lock(const char *path, int *ret_fd, struct cc_err *err);
/* The same, but waits for the other process. */
CC_YIELDS CC_MUST_USE int ch_await_lock(const char *path, int64_t wait_ms, int *ret_fd, struct cc_err *err);

#endif
