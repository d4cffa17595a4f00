/* A CPUID description is a JSON object with the properties that turn QEMU's empty CPU `base` into a copy of a host's:
 * vendor, family, highest leaves and so on, and `true` for each feature. A guest that is started with one has the same
 * CPU on every host that has those features. Returned values are new references. */
#ifndef CQ_MACHINE_CPUID_H
#define CQ_MACHINE_CPUID_H

#include <jansson.h>

#define CPUID_ONE_CORE ",cores=1"

/* Describes the CPU that KVM offers on this host, without the features that no guest gets. Features that QEMU lists
 * but then refuses are left out too, with a warning. It starts QEMU, and returns NULL if that fails. */
json_t *cpuid_of_host(void);
/* Dies with the cause unless this host offers each feature of a snapshot's description, and the rest is well-formed. */
void cpuid_check(json_t *saved);
/* The value of -cpu, for this host's description or a checked one. The caller frees it. */
char *cpuid_option(json_t *description);
/* Returns the constant string that follows the number of vCPUs in the value of -smp. `description` may be NULL. */
const char *cpuid_topology(const json_t *description);

#endif
