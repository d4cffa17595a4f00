/* Runs the file tools of cocoon-guest, one at a time, in a session with its command service. A node ends each session
 * after ten minutes, so a tool continues in the next one, unless the VM was restored meanwhile.
 *
 * Errors: PROTOCOL if the guest breaks the rules; OUTCOME_UNKNOWN if the tool is lost; those of kc_guest_exec. */
#ifndef KC_FILES_GUEST_TOOLS_H
#define KC_FILES_GUEST_TOOLS_H

#include "base/buf.h"
#include "cluster/context.h"

struct kc_tools;

/* set_uid: a guest forgets all commands of all clients if this is not its set's. Standard error of the tools is
 * appended to `messages`. All three are borrowed until kc_tools_free. UNSUPPORTED if the guest has no command service.
 */
CC_YIELDS CC_MUST_USE int kc_tools_open(struct kc_app *app, const char *pod, const char *set_uid,
                                        struct cc_buf *messages, struct kc_tools **ret, struct cc_err *err);
/* Stops a tool that still runs. NULL is fine. */
CC_YIELDS void kc_tools_free(struct kc_tools *tools);

/* words: the tool, its path and further arguments, and NULL. The previous tool must have been waited for. */
CC_YIELDS CC_MUST_USE int kc_tools_start(struct kc_tools *tools, const char *const *words, struct cc_err *err);
/* These two fit cc_reader and cc_writer. Once the tool has exited, the output ends, and a write fails with GONE. */
CC_YIELDS CC_MUST_USE int kc_tools_read(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err);
CC_YIELDS CC_MUST_USE int kc_tools_write(void *ctx, const void *bytes, size_t count, struct cc_err *err);
/* Ends the input, and discards the remaining output. The exit code is 0, an errno of Linux, or more than 125. */
CC_YIELDS CC_MUST_USE int kc_tools_wait(struct kc_tools *tools, int *ret_exit_code, struct cc_err *err);

#endif
