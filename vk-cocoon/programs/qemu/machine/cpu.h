/* The host's CPU, and QEMU's named models of CPUs. Returned JSON values are new references.
 *
 * QEMU 7.2 can corrupt the flags when it emulates `CMPXCHG16B`; 10.0 does not. The guest's kernel avoids the
 * instruction, but a program that uses it heavily may crash itself or the guest. A guest's CPU keeps the features of
 * its first host, including KVM's own and the bits about vulnerabilities. On AMD, KVM still emulates the four oldest
 * counters, and a snapshot does not keep them. A guest's TSC keeps the frequency of its first host, if the next one
 * can scale the TSC. Otherwise the frequency changes; the guest's clock uses `kvm-clock` instead. QEMU removes a
 * machine type after about six years, so its releases from the end of 2028 may lack `pc-q35-7.2`. */
#ifndef CQ_MACHINE_CPU_H
#define CQ_MACHINE_CPU_H

#include <jansson.h>
#include <stdbool.h>

/* A name without a version means different CPUs in different releases of QEMU. */
#define CPU_MODEL_PATTERN "^[A-Za-z][A-Za-z0-9_-]{0,39}-v[1-9][0-9]?$"
#define CPU_MODEL_RULE "a versioned CPU model of QEMU, such as Skylake-Server-v5"
#define CPU_MODEL_BYTES 48

/* An array of the vendor, family and model of the host's first CPU. */
json_t *cpu_identity(void);
bool cpu_is_intel(void);
/* An object with a key for each of the host's features that a guest with QEMU's CPU `host` may depend on. Releases up
 * to 0.6.0 booted such guests; new ones get a description (machine/cpuid.h). */
json_t *cpu_features(void);
/* COCOON_QEMU_CPU_MODEL; "" = the host's CPU. Dies if it is malformed. */
const char *cpu_boot_model(void);
/* Returns the result of a QMP command in a new QEMU with KVM, or NULL if it fails. take_arguments may be NULL. */
json_t *cpu_query(const char *command, json_t *take_arguments);
/* An array of the features that KVM cannot give a CPU with that value of -cpu. Starts QEMU; NULL if that fails. */
json_t *cpu_unavailable_features(const char *cpu);
/* An object with a key for each model that KVM can provide here. Starts QEMU; NULL if that fails. */
json_t *cpu_usable_models(void);

#endif
