/* Spares the first push after a pull from reading the files that the pull has imported. */
#ifndef CC_OCI_IMPORTED_HASHES_H
#define CC_OCI_IMPORTED_HASHES_H

#include "oci/base_hashes.h"
#include "oci/page_table.h"

/* If `hashes` has the digest that the table gives for its file `name`, replaces that entry with one for each stored
 * page of that file. base_bytes: the size of the base. Cannot fail: a page without an entry is read. */
CC_YIELDS void cc_imported_hashes_expand(const struct cc_base_hashes *hashes, int64_t base_bytes,
                                         const struct cc_page_table *table, const char *name);

#endif
