/* Objects of a policy inventory from JSON. */
#ifndef TEST_SUPPORT_POLICY_OBJECTS_H
#define TEST_SUPPORT_POLICY_OBJECTS_H

#include "policy/inventory.h"

/* A new reference. Activators and local guests are written as pods. */
const struct cc_object *policy_object(enum cc_inventory_kind kind, const json_t *json);
/* Decodes and adds it; the result is borrowed from the inventory. */
const struct cc_object *policy_put(struct cc_inventory *inventory, enum cc_inventory_kind kind, const json_t *json);

#endif
