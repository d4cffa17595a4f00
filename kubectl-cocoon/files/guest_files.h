/* The guest's side of a copy: the tools of cocoon-guest, or else the image's `tar` and `sh`. One transfer runs at a
 * time. Each call can fail as those of files/guest_tools.h do. */
#ifndef KC_FILES_GUEST_FILES_H
#define KC_FILES_GUEST_FILES_H

#include <sys/types.h>

#include "aio/io.h"
#include "cluster/context.h"
#include "files/watchdog.h"

#define KC_GUEST_MESSAGE_BYTES_MAX ((size_t)4 << 20) /* of one transfer; the rest is dropped */

struct kc_guest_files;

/* pod, set_uid, watchdog: borrowed until kc_guest_files_free. The watchdog is told of all that is read and written. */
CC_YIELDS CC_MUST_USE int kc_guest_files_open(struct kc_app *app, const char *pod, const char *set_uid,
                                              struct kc_watchdog *watchdog, struct kc_guest_files **ret,
                                              struct cc_err *err);
/* Stops an unfinished transfer. NULL is fine. */
CC_YIELDS void kc_guest_files_free(struct kc_guest_files *files);
bool kc_guest_files_has_tools(const struct kc_guest_files *files);

/* UNKNOWN: the guest may not or cannot tell, so the transfer will name the obstacle, if there is one. */
enum kc_guest_kind { KC_GUEST_UNKNOWN, KC_GUEST_MISSING, KC_GUEST_DIRECTORY, KC_GUEST_FILE };
/* Follows links. A guest without the tools can also be asked during a transfer. */
CC_YIELDS CC_MUST_USE int kc_guest_files_inspect(struct kc_guest_files *files, const char *path,
                                                 enum kc_guest_kind *ret, struct cc_err *err);

/* Begins a transfer of an archive whose first entry is `path`. A link at `path` itself is followed. */
CC_YIELDS CC_MUST_USE int kc_guest_files_pack(struct kc_guest_files *files, const char *path, struct cc_reader *ret,
                                              struct cc_err *err);
/* These begin a transfer to the guest. The writer fails with GONE if the guest has ended it. */
CC_YIELDS CC_MUST_USE int kc_guest_files_unpack(struct kc_guest_files *files, const char *directory,
                                                struct cc_writer *ret, struct cc_err *err);
/* Only with the tools. It takes the content of one file, and writes through a link at `path`. */
CC_YIELDS CC_MUST_USE int kc_guest_files_write(struct kc_guest_files *files, const char *path, int64_t bytes,
                                               mode_t mode, struct cc_writer *ret, struct cc_err *err);

/* Waits for the end of the transfer, and prints the guest's messages. IO if the guest reports a failure. */
CC_YIELDS CC_MUST_USE int kc_guest_files_finish(struct kc_guest_files *files, struct cc_err *err);
/* The same for a transfer that the caller has broken off, so the guest's report is ignored. */
CC_YIELDS CC_MUST_USE int kc_guest_files_abandon(struct kc_guest_files *files, struct cc_err *err);

#endif
