/* The archives of `snapshot export` and `snapshot import`. */
#ifndef CQ_STORE_ARCHIVE_H
#define CQ_STORE_ARCHIVE_H

#include <jansson.h>
#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

#define ENVELOPE_FILE "snapshot.json"
#define ARCHIVE_ENTRIES_MAX 1024
#define ARCHIVE_ENVELOPE_BYTES_MAX ((size_t)2 << 20)
#define ARCHIVE_BYTES_MAX (INT64_C(16) << 40) /* of all files, with their holes */

/* Writes the envelope and the files of the directory as a tar. Layered files become flat. If the envelope has the
 * array "files", their names are added to it. */
void archive_export(int out, json_t *envelope, const char *directory);
/* Reads a plain or gzip tar, which may be hostile, into an empty directory, and closes the input. Creates only regular
 * flat files, with hashes that have no entry for a page (oci/base_hashes.h), and syncs them. *ret_config: a new
 * reference to the envelope's config. Errors: PROTOCOL, LIMIT, and those of the file system; files may be left. */
CC_MUST_USE int archive_import(int take_input, const char *directory, json_t **ret_config, struct cc_err *err);
/* Like archive_import, but also accepts NAME.delta and NAME.extents, for store/draft_import.h. Those are not synced.
 * *ret_envelope: a new reference, for archive_finish. */
CC_MUST_USE int archive_import_changes(int take_input, const char *directory, json_t **ret_envelope,
                                       struct cc_err *err);
/* After the last write to the files: stores the envelope's file digests in their hashes. Returns a new reference to its
 * config. */
json_t *archive_finish(const json_t *envelope, const char *directory);

#endif
