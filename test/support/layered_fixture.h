/* A layered file (oci/layered_file.h) with seeded content, and the bytes that its readers must see. Failures abort. */
#ifndef TEST_SUPPORT_LAYERED_FIXTURE_H
#define TEST_SUPPORT_LAYERED_FIXTURE_H

#include "oci/layered_file.h"

struct layered_fixture {
    char path[96];
    int directory;
    const char *name;
    size_t pages;
    uint64_t random;
    uint8_t *base, *bytes; /* of the base, and of the whole file */
};

/* Makes the new folder `path` with the flat file `name`, which has data, written zeros and holes, and empty hashes. */
void layered_fixture_init(struct layered_fixture *fixture, const char *path, const char *name, size_t pages,
                          uint64_t seed);
/* Keeps the base, and gives it a new delta, in which about `percent` of the pages are rewritten or zero. Returns the
 * number of pages in the delta. */
size_t layered_fixture_change(struct layered_fixture *fixture, unsigned percent);
/* Opens <name><suffix> for reading and writing, and creates it if necessary. The caller closes it. */
int layered_fixture_open(const struct layered_fixture *fixture, const char *suffix);
void layered_fixture_remove(const struct layered_fixture *fixture, const char *suffix);
/* Also removes the folder, which must have no other files. */
void layered_fixture_done(struct layered_fixture *fixture);

#endif
