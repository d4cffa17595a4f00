/* Admits a new symbolic link only if no path through it leaves the copy, also by way of the links that are there
 * already.
 *
 * Resolving the link is not enough: a later link, even of another download, can change what its components mean. So the
 * whole directory that it names must be confined, and admitted links keep it so. It only reads, and blocks on the disk.
 */
#ifndef KC_FILES_LINK_GUARD_H
#define KC_FILES_LINK_GUARD_H

#include "files/name_set.h"

/* Zero it, and set `directory`. */
struct kc_link_guard {
    int directory; /* borrowed */
    struct kc_name_set confined, open;
};

/* path: relative to the directory. Its first component is the top of the copy, and its parents are directories. */
bool kc_link_guard_admits(struct kc_link_guard *guard, const char *path, const char *target);
void kc_link_guard_done(struct kc_link_guard *guard);

#endif
