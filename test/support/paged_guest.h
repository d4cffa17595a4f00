/* A guest's files in memory, for tests of snapshot format v3: edited at random, exported as the CLI does, and compared
 * with what a pull gives back. */
#ifndef CC_TEST_PAGED_GUEST_H
#define CC_TEST_PAGED_GUEST_H

#include "oci/encryption.h"
#include "oci/pages.h"

#define PAGED_FILES 4

struct paged_file {
    const char *name;
    bool is_present;
    size_t size, capacity;
    uint8_t *bytes;
    bool *is_hole; /* of each byte */
};
struct paged_guest {
    uint64_t random;
    struct paged_file files[PAGED_FILES]; /* memory-ranges, cow.raw, state.json, extra.raw */
    unsigned first;                       /* the file that the archive begins with */
    struct cc_buf archive;
    size_t read;
    unsigned exports;
};

/* The memory has so many pages, half of them zero; the disk is sparse. The same seed gives the same bytes, which
 * the golden artifact of test_pages.c relies on. */
void paged_guest_init(struct paged_guest *guest, uint64_t seed, size_t pages);
void paged_guest_done(struct paged_guest *guest);
size_t paged_guest_below(struct paged_guest *guest, size_t bound);
/* New incompressible content for so many pages of the memory, from page `first` on in steps of `stride`. */
void paged_guest_touch(struct paged_guest *guest, size_t first, size_t count, size_t stride);
/* One of: a write, zeros or a hole at any offset; growth; a cut; a file that comes or goes; another order of files. */
void paged_guest_edit(struct paged_guest *guest);
/* Each open exports the present files. */
struct cc_archive_source paged_guest_source(struct paged_guest *guest);
/* Whether an import archive has the present files, with the same names, modes, sparse maps and bytes. */
bool paged_guest_equals(struct paged_guest *guest, const struct cc_buf *archive);

/* A fixed key of that namespace, and a source that has no other. */
#define PAGED_NAMESPACE "team"
const struct cc_snapshot_key *paged_key(void);
extern const struct cc_key_source paged_keys;

/* A cc_writer's function that appends to the cc_buf `ctx`. */
int paged_append(void *ctx, const void *bytes, size_t count, struct cc_err *err);

#endif
