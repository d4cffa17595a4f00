/* Which packs a push gives up, so that a snapshot does not grow with its history. The live pages of such a pack are
 * uploaded again. Pure. */
#ifndef CC_OCI_REPACK_H
#define CC_OCI_REPACK_H

#include "oci/page_table.h"

/* Stored bytes in percent of live bytes. The promise is 150, and live bytes are an estimate. */
#define CC_REPACK_PERCENT_MAX 140
#define CC_REPACK_PERCENT_START 130 /* below the limit, so that slow growth needs no second pass over the snapshot */
#define CC_REPACK_PERCENT_GOAL 115
/* A reader holds one frame and one open pack for each generation. */
#define CC_GENERATIONS_MAX 16

/* Whether the usable packs are beyond CC_REPACK_PERCENT_MAX. */
bool cc_repack_is_overdue(const struct cc_page_table *table);
/* Makes packs unusable until a push can add a generation within the limits: those with the least live share, then the
 * smallest generations. Returns their number. */
uint32_t cc_repack_choose(struct cc_page_table *table);
/* Only the second part of that, until `needed` generations can be added. */
uint32_t cc_repack_free_generations(struct cc_page_table *table, uint32_t needed);

/* The most packs that a v3 snapshot may have within a limit of layers; 0 means no limit. */
uint32_t cc_repack_packs_max(uint32_t limit);
/* Makes the packs with the fewest live pages unusable, until at most three quarters of packs_max remain once those
 * pages are in full packs, or until only full packs remain. Returns their number. */
uint32_t cc_repack_merge(struct cc_page_table *table, uint32_t packs_max);

#endif
