/* Chooses the folder of the snapshot registry into which a namespace's images are loaded (oci/image_owners.h). */
#ifndef KC_IMAGES_FOLDER_H
#define KC_IMAGES_FOLDER_H

#include "cluster/context.h"
#include "oci/registry.h"

#define KC_FOLDER_READ_MS 10000 /* for the Namespace */

/* *ret: in the app's arena, or `namespace`. It connects to the cluster itself, and only if the name has an owner. A
 * login to the registry is all that a load needs, so without the cluster it warns and takes the folder of that name,
 * which no later namespace can read. CONFLICT: the owner has been deleted, and no namespace has the name yet. */
CC_YIELDS CC_MUST_USE int kc_image_folder(struct kc_app *app, const struct cc_registry *registry, const char *namespace,
                                          const char **ret, struct cc_err *err);

#endif
