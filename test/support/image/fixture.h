/* Images in memory, for the tests of cocoon-image.
 *
 * A script is a list of entries, separated by blanks, in which "|" begins the next layer:
 *   PATH/   a directory      PATH>TARGET   a symbolic link      PATH!   the character device 0:0
 *   PATH    an empty file    PATH=TARGET   a hard link          PATH:CONTENT */
#ifndef TEST_IMAGE_FIXTURE_H
#define TEST_IMAGE_FIXTURE_H

#include "base/buf.h"
#include "merge.h"

/* How the listing of every plain image ends, up to the content of that last file. */
#define IMAGE_BOOT_FILES "boot/vmlinuz-cocoon:ours boot/initrd.img-cocoon .cocoon/cocoon-guest .cocoon/image"

struct image_fixture {
    struct ci_image image;
    struct ci_limits limits;
    struct ci_output *layer_writer; /* shared, since a new one for each layer would slow the fuzzer down */
    /* Set by image_fixture_merge. */
    enum cc_merge_exit verdict;
    struct cc_err err;
    struct ci_extent output;
    struct cc_buf listing; /* the output as a script, without the root; a NUL in a file reads as a comma */
};

void image_fixture_init(struct image_fixture *fixture, const char *config, const char *script);
void image_fixture_done(struct image_fixture *fixture);
struct ci_extent image_fixture_blob(struct image_fixture *fixture, const void *bytes, size_t count);
/* Returns the result of ci_merge. Aborts unless the output is normalized, and merges to the same bytes again. */
int image_fixture_merge(struct image_fixture *fixture);

#endif
