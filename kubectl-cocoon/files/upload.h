/* Copies local files into a guest. */
#ifndef KC_FILES_UPLOAD_H
#define KC_FILES_UPLOAD_H

#include "files/guest_files.h"
#include "files/omissions.h"

/* Copies into the destination if that is a directory, and otherwise to that name. A source that is a symbolic link is
 * copied as one. What cannot be read goes to `omissions`. INVALID if the paths do not fit each other; IO; the errors of
 * the guest's side. */
CC_YIELDS CC_MUST_USE int kc_upload(struct kc_guest_files *guest, const char *local_path, const char *remote_path,
                                    struct kc_omissions *omissions, struct cc_err *err);

#endif
