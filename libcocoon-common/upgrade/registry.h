/* The part of the check before an upgrade that asks the snapshot registry. */
#ifndef CC_UPGRADE_REGISTRY_H
#define CC_UPGRADE_REGISTRY_H

#include "aio/fiber.h"
#include "base/json.h"

/* installed, wanted: the operator's containers, borrowed; `installed` is NULL if there is none. Appends {message,
 * remedy} to `refusals` if the registry would be unreachable without http://, or would newly stop new guests. It uses
 * the login and the CA of this process's environment, and may push the artifact of oci/exposure.h. A registry that
 * gives no clear response is not refused. */
CC_YIELDS void cc_upgrade_check_registry(const json_t *installed, const json_t *wanted, json_t *refusals);

#endif
