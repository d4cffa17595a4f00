/* Paths in the form of ci_entry. */
#ifndef CI_PATH_H
#define CI_PATH_H

#include <stddef.h>

#include "base/error.h"
#include "bounds.h"

struct ci_path {
    size_t length;
    char text[CI_PATH_BYTES];
};

void ci_path_clear(struct ci_path *path);
/* Appends one component of `length` bytes. "" and "." change nothing; ".." removes the last one, if any. LIMIT. */
CC_MUST_USE int ci_path_push(struct ci_path *path, const char *name, size_t length, struct cc_err *err);
/* Sets the path to `text` without regard to symbolic links. It never leaves the root. LIMIT. */
CC_MUST_USE int ci_path_set(struct ci_path *path, const char *text, struct cc_err *err);
/* The last component, within `text`. */
const char *ci_path_name(const char *text);

#endif
