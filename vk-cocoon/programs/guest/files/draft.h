/* A new file that takes the place of another once it is complete. A process has one draft at a time, and SIGTERM
 * removes it. A failure sets errno, and prints nothing. */
#ifndef CG_FILES_DRAFT_H
#define CG_FILES_DRAFT_H

#include <stdbool.h>
#include <sys/stat.h>

/* Creates it in the directory of `path`, with the mode 0600. Returns a descriptor for reading and writing, or -1. */
int cg_draft_open(const char *path);
/* Gives it the owner and group of `old`, as far as the caller may. Returns whether it has both. */
bool cg_draft_take_owner(int draft, const struct stat *old);
/* Copies the extended attributes that the caller may read and set, except capabilities, which any write removes. */
void cg_draft_take_attributes(int draft, const char *path);
/* EBUSY if `path` is a mount point. */
bool cg_draft_commit(int draft, const char *path);
/* Replaces `path` with a hard link to `first`, which must be another file. */
bool cg_draft_link(const char *first, const char *path);
/* Removes its name, if it still has one. Keeps errno. */
void cg_draft_discard(void);

#endif
