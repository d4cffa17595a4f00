/* The file of environment variables in a Linux guest: its format, and the guest commands that write, remove and read
 * it. The guest needs a POSIX shell with mkdir, chmod, stat, cat, wc, mv and rm. Pure.
 *
 * Shells source the file, so it has `export NAME='VALUE'` only for the names that they can export. Each other variable
 * follows in a comment, `#variable NAME=VALUE`, which only cocoon-guest reads. There, %XX stands for `%`, `\` and each
 * byte that is not printable ASCII. */
#ifndef VK_RUNTIME_ENV_FILE_H
#define VK_RUNTIME_ENV_FILE_H

#include "runtime/runtime.h"

#define VK_ENV_DIRECTORY "/run/cocoon"
#define VK_ENV_PATH VK_ENV_DIRECTORY "/env"
/* Of the whole file. Linux starts no program with a variable of this size or more. */
#define VK_ENV_FILE_BYTES_MAX ((size_t)128 * 1024)

/* Exit codes of the commands. Any other is that of the CLI, the guest's agent or its shell. */
enum { VK_ENV_EXIT_NOT_TMPFS = 71, VK_ENV_EXIT_NOT_WRITTEN = 72, VK_ENV_EXIT_INCOMPLETE = 73 };

/* Kubernetes accepts it: printable ASCII without `=`. */
bool vk_env_name_is_valid(const char *name);
/* A shell can export it, and takes its value as text. */
bool vk_env_name_is_exportable(const char *name);
/* What the variable takes in the file, or VK_ENV_FILE_BYTES_MAX + 1 if that is less. */
size_t vk_env_file_bytes_of(const struct cc_pair *variable);
/* Initializes *ret (caller cc_buf_done) with the standard input of the write command: the size of the file on one line,
 * then the file. All names must be valid. LIMIT when the file would be larger than VK_ENV_FILE_BYTES_MAX. */
CC_MUST_USE int vk_env_file_render(const struct cc_strmap *variables, struct cc_buf *ret, struct cc_err *err);

/* These set argv and argc of *into, in the arena. directory is borrowed: VK_ENV_DIRECTORY except in tests. */
/* Replaces the file atomically, and only by a complete one. */
void vk_env_write_command(const char *directory, struct cc_arena *arena, struct vk_exec_options *into);
/* Succeeds also when there is no file. */
void vk_env_remove_command(const char *directory, struct cc_arena *arena, struct vk_exec_options *into);
/* Makes the command in *into run with the variables of the file, if there is one, and those of trust_file.h. */
void vk_env_wrap_command(const char *directory, struct cc_arena *arena, struct vk_exec_options *into);

#endif
