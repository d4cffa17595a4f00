/* The pods and the PodDisruptionBudget of hosts/guard.h, and the pod of hosts/placeholder.h, as JSON. Pure. */
#ifndef OP_HOSTS_GUARD_OBJECTS_H
#define OP_HOSTS_GUARD_OBJECTS_H

#include <jansson.h>

#include "base/arena.h"

#define OP_GUARD_TEMPLATE "cocoon-host-guard"    /* the PodTemplate, which the chart installs */
#define OP_KEY_GUARD "cocoonstack.io/host-guard" /* a label of both pods; its value is the pod's name */

enum op_guard_role { OP_ROLE_GUARD, OP_ROLE_SENSOR };

/* A label value, in the arena. The budget has the name of the guard. */
const char *op_guard_name(enum op_guard_role role, const char *host, struct cc_arena *arena);
/* New references. The template owns all three objects, so they go when the chart is uninstalled or rolled back. */
json_t *op_guard_pod(const json_t *template, const char *name, const char *host);
json_t *op_guard_budget(const json_t *template, const char *name);
/* A new reference: the template's pod as it is, owned by the template. */
json_t *op_template_pod(const json_t *template, const char *name);

#endif
