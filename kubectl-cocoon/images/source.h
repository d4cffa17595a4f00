/* Finds the image that a user names on their own machine, and runs the programs that read it. */
#ifndef KC_IMAGES_SOURCE_H
#define KC_IMAGES_SOURCE_H

#include "cluster/context.h"

#define KC_TOOL_OUTPUT_BYTES_MAX 65536 /* the rest is dropped */

/* Strings are in the app's arena. */
struct kc_image_source {
    const char *directory; /* private; it is removed with its files */
    const char *location;  /* TRANSPORT:PATH, for skopeo */
    const char *name;      /* what the engine or the archive calls it, else the file's name; not validated */
    bool keeps_digests;    /* skopeo must not compress it, since the result depends on its version */
};
/* A directory that is no OCI layout becomes an image of its files. The caller closes the result after an error too.
 * NOT_FOUND: no file and no engine has it. INVALID: no image for amd64. Otherwise as kc_directory_pack. */
CC_YIELDS CC_MUST_USE int kc_image_source_open(struct kc_app *app, const char *given, struct kc_image_source *ret,
                                               struct cc_err *err);
void kc_image_source_close(struct kc_image_source *source);

/* The first words of each call of skopeo. */
#define KC_SKOPEO(source) "skopeo", "--tmpdir", (source)->directory, "--override-os=linux", "--override-arch=amd64"
/* *ret_output (may be NULL) is in the app's arena. UNSUPPORTED: the program is not installed. IO: it has failed. */
CC_YIELDS CC_MUST_USE int kc_run_tool(struct kc_app *app, const char *const *argv, const char **ret_output,
                                      struct cc_err *err);

#endif
