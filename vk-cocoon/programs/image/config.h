/* Checks an image's config, and turns it into the file that cocoon-guest reads. */
#ifndef CI_CONFIG_H
#define CI_CONFIG_H

#include "base/buf.h"
#include "blob.h"

/* Appends NUL-terminated records: env=K=V, entrypoint=WORD and cmd=WORD, each repeated in order, then workdir=PATH,
 * user=USER, each volume=PATH and stopsignal=SIGNAL where set.
 * UNSUPPORTED for another platform, PROTOCOL when malformed, LIMIT, IO. */
CC_MUST_USE int ci_config_read(struct ci_extent config, struct cc_buf *records, struct cc_err *err);

#endif
