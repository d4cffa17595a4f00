/* The tar headers of a tree of files, as in an image's layer. */
#ifndef CC_OCI_TAR_TREE_H
#define CC_OCI_TAR_TREE_H

#include "oci/tar.h"

enum cc_tar_type {
    CC_TAR_TYPE_FILE = '0',
    CC_TAR_TYPE_HARD_LINK = '1',
    CC_TAR_TYPE_SYMLINK = '2',
    CC_TAR_TYPE_DIRECTORY = '5'
};

/* As cc_tar_write_header, for an entry of root that is dated 1970. `target` is a link's, and otherwise "". */
CC_MUST_USE int cc_tar_write_tree_header(struct cc_buf *into, const struct cc_tar_entry *entry, enum cc_tar_type type,
                                         const char *target, struct cc_err *err);

#endif
