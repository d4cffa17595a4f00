/* Creates entries below a local directory. Each path is relative to it, and has no "..". It is resolved through
 * descriptors without following any link, so neither an existing link nor one that appears meanwhile leads outside.
 * A link that is in an entry's place is replaced. Everything blocks, and a failure sets errno. */
#ifndef KC_FILES_LOCAL_TREE_H
#define KC_FILES_LOCAL_TREE_H

#include <stdint.h>
#include <sys/types.h>

struct kc_local_tree;

/* Creates the directory and its parents if they are missing. NULL after a failure. */
struct kc_local_tree *kc_local_tree_open(const char *directory);
/* Removes an unfinished file. NULL is fine. */
void kc_local_tree_close(struct kc_local_tree *tree);
/* Borrowed, and only good for resolving paths. */
int kc_local_tree_fd(const struct kc_local_tree *tree);

/* An existing directory keeps its mode. A new one is private until kc_local_tree_set_modes. */
bool kc_local_tree_make_directory(struct kc_local_tree *tree, const char *path, mode_t mode);
/* Call it at the end, until it returns NULL. Each other result is the path of a directory that has failed. */
const char *kc_local_tree_set_modes(struct kc_local_tree *tree);

/* A file is written as a draft beside its place, and no other entry may be made meanwhile. EISDIR or EEXIST if a
 * directory or a special file is in the way. A failure of any of these removes the draft. */
bool kc_local_tree_begin_file(struct kc_local_tree *tree, const char *path, mode_t mode);
bool kc_local_tree_append(struct kc_local_tree *tree, const void *bytes, size_t count);
/* As `cp -f`: an existing file keeps its owner and mode, though without set-id bits, and becomes executable if the new
 * one is. A file with other names is never written in place, since they may lie outside. */
bool kc_local_tree_install_file(struct kc_local_tree *tree);
void kc_local_tree_discard_file(struct kc_local_tree *tree);

/* If an existing file would lose its mode or owner, or the file system refuses the link, `path` gets a copy. Its
 * size is first subtracted from *free_bytes, and the call fails if that becomes negative. */
bool kc_local_tree_make_hard_link(struct kc_local_tree *tree, const char *path, const char *first, mode_t mode,
                                  int64_t *free_bytes);
bool kc_local_tree_has_symlink(struct kc_local_tree *tree, const char *path, const char *target);
bool kc_local_tree_make_symlink(struct kc_local_tree *tree, const char *path, const char *target);

#endif
