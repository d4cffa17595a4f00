/* Copies a guest's files to this machine. */
#ifndef KC_FILES_DOWNLOAD_H
#define KC_FILES_DOWNLOAD_H

#include "files/guest_files.h"
#include "files/omissions.h"

/* Copies into the destination if that is a directory, and otherwise to that name. A link at either path itself is
 * followed. What cannot be written goes to `omissions`. The errors of kc_extract and of the guest's side. */
CC_YIELDS CC_MUST_USE int kc_download(struct kc_guest_files *guest, const char *remote_path, const char *local_path,
                                      int64_t limit_bytes, struct kc_omissions *omissions, struct cc_err *err);

#endif
