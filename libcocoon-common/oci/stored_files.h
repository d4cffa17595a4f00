/* The files of a local snapshot, opened in the runtime's store so that their bytes need not pass the export's pipe. */
#ifndef CC_OCI_STORED_FILES_H
#define CC_OCI_STORED_FILES_H

#include <sys/stat.h>

#include "oci/snapshot_config.h"
#include "oci/tar.h"

#define CC_STORED_FILES_MAX 16
/* Of data in one file. Runtimes export a more fragmented file in different ways, each to suit its own import. Small
 * holes are filled as cocoon-qemu does if the file is layered or has hashes (oci/layered_file.h). */
#define CC_STORED_RUNS_MAX 16384

struct cc_page_source;
struct cc_stored_file {
    struct cc_tar_entry entry;     /* as an export describes it */
    int fd;                        /* the flat file, or the base of a layered one */
    struct stat status;            /* of fd, when it was opened */
    struct stat delta_status;      /* likewise, if there is a delta */
    struct cc_page_source *source; /* in the arena; owns fd */
};
/* Zeroed: none. */
struct cc_stored_files {
    struct cc_arena arena;
    struct cc_stored_file items[CC_STORED_FILES_MAX];
    size_t count;
};

/* Opens the files in <store>/<snapshot id>, which must be exactly those that the export's envelope lists. Any error
 * means: read the export. The caller zeroes *files, and calls cc_stored_files_done in any case. */
CC_YIELDS CC_MUST_USE int cc_stored_files_open(struct cc_stored_files *files, const char *store,
                                               const struct cc_buf *envelope, struct cc_err *err);
/* After the last read: IO if a file was written since it was opened. Small and local: blocks. */
CC_MUST_USE int cc_stored_files_check(const struct cc_stored_files *files, struct cc_err *err);
void cc_stored_files_done(struct cc_stored_files *files);

#endif
