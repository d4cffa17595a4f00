/* Copies local files into a guest. `kubectl cp` cannot do that: it takes each name for a pattern, and silently leaves
 * out a file such as [id].tsx. */
#ifndef KC_FILES_UPLOAD_H
#define KC_FILES_UPLOAD_H

#include "cluster/context.h"

/* Copies into the destination if that is a directory, and otherwise to that name. Sets app->exit_code to kubectl's.
 * Sockets, pipes and devices within a directory are left out with a warning. IO if a local file cannot be read, and
 * then part of the files may have arrived; INVALID; the errors of kc_kubectl_run. */
CC_YIELDS CC_MUST_USE int kc_upload(struct kc_app *app, const char *pod, const char *local_path,
                                    const char *remote_path, struct cc_err *err);

#endif
