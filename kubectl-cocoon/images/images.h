/* `kubectl cocoon image`, for administrators: both commands use the caller's own login at the registry. Each reads
 * app->arguments, prints on app->out, and leaves its error to the caller. */
#ifndef KC_IMAGES_IMAGES_H
#define KC_IMAGES_IMAGES_H

#include "cluster/context.h"

#define KC_PREPARED_REPOSITORY "prepared-images"

/* Needs no cluster. NOT_FOUND only if the source is neither a file nor an image of a local engine. */
CC_YIELDS CC_MUST_USE int kc_image_load(struct kc_app *app, struct cc_err *err);
/* Prints nothing unless it could read every pod and every snapshot. */
CC_YIELDS CC_MUST_USE int kc_image_unused(struct kc_app *app, struct cc_err *err);

#endif
