/* The part of the check before an upgrade that finds the images in use which their namespaces were not given. */
#ifndef CC_UPGRADE_IMAGES_H
#define CC_UPGRADE_IMAGES_H

#include "upgrade/limits.h"

#define CC_UPGRADE_REGISTRY_MS 15000 /* for the first response of the snapshot registry */
#define CC_UPGRADE_IMAGES_MS 90000   /* for all other requests; the rest is not checked, with a warning */

/* Appends the findings, as upgrade/limits.h describes them. It uses the logins and the CA of this process's
 * environment, and reads no manifest or layer. A login travels in plain HTTP only to loopback, or where an address says
 * http://. A remedy names only images that exist, so a tenant cannot suggest a whole path. */
CC_YIELDS void cc_upgrade_check_images(const struct cc_upgrade *upgrade, const struct cc_upgrade_uses *uses,
                                       json_t *findings);

#endif
