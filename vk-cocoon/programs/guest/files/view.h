/* A sandbox's own files: the root's overlay without the mounts on it, with the volumes of the writable disk in their
 * places, and without what Cocoon has added. Paths are absolute and have no links; that of the root is "". */
#ifndef CG_FILES_VIEW_H
#define CG_FILES_VIEW_H

#include <sys/stat.h>

#include "system/text.h"

struct cg_view {
    int root;                /* the overlay, without mounts */
    int image;               /* its lower directory */
    int disk;                /* the top of the writable disk */
    struct cg_words volumes; /* their paths */
    void *places;            /* private */
};
/* Takes the three descriptors, also if it fails. `mount_table` is the text of /proc/self/mountinfo, and is modified. */
bool cg_view_init(struct cg_view *view, int root, int image, int disk, char *mount_table);
void cg_view_done(struct cg_view *view);

struct cg_file {
    enum { CG_FILE_MISSING, CG_FILE_OURS, CG_FILE_PRESENT } state; /* the rest is for CG_FILE_PRESENT */
    int parent;                                                    /* with `name`, where to read it; both borrowed */
    const char *name;
    struct stat status;
    bool is_volume;
    char *text; /* if not NULL, it stands for the file's content */
};
/* `parent` is the directory of the view in which `path` has the entry `name`, or -1 if that has vanished. Release the
 * result with cg_file_done, also after a failure, which sets errno. */
bool cg_view_find(const struct cg_view *view, int parent, const char *name, const char *path, struct cg_file *ret);
void cg_file_done(struct cg_file *file);

/* Follows the absolute `path` through the view, and adds the path of each link on the way and then that of its end.
 * What does not exist is taken as it is. A loop has no end. */
void cg_view_resolve(const struct cg_view *view, const char *path, struct cg_words *into);

#endif
