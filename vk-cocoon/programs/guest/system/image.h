/* The image's configuration, as cocoon-image records it: NUL-terminated KEY=VALUE records. */
#ifndef CG_SYSTEM_IMAGE_H
#define CG_SYSTEM_IMAGE_H

#include "system/text.h"

#define CG_IMAGE_PATH "/.cocoon/image"
#define CG_IMAGE_BYTES_MAX ((size_t)1 << 20)

struct cg_image {
    struct cg_words env, entrypoint, cmd;
    char *workdir;           /* absolute */
    char *user;              /* "" = root */
    struct cg_words volumes; /* absolute, otherwise as the image spells and orders them */
    int stop_signal;         /* 0 = the image names none, or an unknown one */
};
/* Unknown records are ignored. Release the result with cg_image_done. */
struct cg_image cg_image_parse(const char *data, size_t bytes);
void cg_image_done(struct cg_image *image);

#endif
