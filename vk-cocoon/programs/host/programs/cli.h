/* The installed CLI, run in the host's root directory. */
#ifndef CH_PROGRAMS_CLI_H
#define CH_PROGRAMS_CLI_H

#include "system/host.h"

#define CH_CLI CH_TOOLS "/bin/cocoon"

/* *ret is a new array of objects with "id" and "name"; it is not written if the host has no files of snapshots.
 * EXISTS if it has some, and the CLI lists none. */
CC_YIELDS CC_MUST_USE int ch_cli_list_snapshots(const struct ch_host *host, json_t **ret, struct cc_err *err);
/* Deletes all local snapshots. */
CC_YIELDS CC_MUST_USE int ch_cli_remove_snapshots(const struct ch_host *host, struct cc_err *err);
/* 0 if the CLI has the image, or NOT_FOUND. Any other error means that this is unknown. */
CC_YIELDS CC_MUST_USE int ch_cli_find_image(const struct ch_host *host, const char *name, struct cc_err *err);

#endif
