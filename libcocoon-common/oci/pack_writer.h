/* Turns pages into packs: compresses them on all threads of the worker pool, uploads each pack with its index, and adds
 * it to a page table. */
#ifndef CC_OCI_PACK_WRITER_H
#define CC_OCI_PACK_WRITER_H

#include "oci/blob_outbox.h"
#include "oci/page_table.h"

/* All borrowed. */
struct cc_pack_target {
    struct cc_page_table *table;
    struct cc_outbox *outbox;
    const char *spool_directory;
    struct cc_pack_cache cache;
    int64_t pack_bytes;      /* a pack ends once it has so many; 0 = chosen by the packs before it */
    uint32_t packs_max;      /* that the snapshot may have; fewer make packs grow sooner */
    int64_t *uploaded_bytes; /* grows with each blob */
    int64_t blob_bytes_max;  /* that the registry takes; 0 = any. Packs exceed it only at 16 MiB or for packs_max */
    int64_t cached_bytes;    /* a pack that begins once uploaded_bytes has reached this is not cached */
};

struct cc_pack_writer;
/* Its packs are a new generation of the table. */
struct cc_pack_writer *cc_pack_writer_new(const struct cc_pack_target *target);
CC_YIELDS void cc_pack_writer_free(struct cc_pack_writer *writer); /* NULL is fine */
CC_DEFINE_CLEANUP(struct cc_pack_writer, cc_pack_writer_free)
/* Copies both. Errors: IO, and those of the outbox. */
CC_YIELDS CC_MUST_USE int cc_pack_writer_add(struct cc_pack_writer *writer, const uint8_t page[CC_PAGE_BYTES],
                                             const uint8_t hash[CC_SHA256_BYTES], struct cc_err *err);
/* All pages are in the table's packs afterwards. Uploads may still be under way. */
CC_YIELDS CC_MUST_USE int cc_pack_writer_finish(struct cc_pack_writer *writer, struct cc_err *err);

#endif
