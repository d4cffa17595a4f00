/* The virtual hardware, and whether this host can resume what another one saved. */
#ifndef CQ_MACHINE_PLATFORM_H
#define CQ_MACHINE_PLATFORM_H

#include <jansson.h>
#include <stdbool.h>

#include "machine/cpu.h"

#define HYPERVISOR_KVM "qemu-kvm"
#define HYPERVISOR_TCG "qemu-tcg"
#define PLATFORM_FILE "machine.json"
/* Keys of that file, and of the private part of a VM's record. */
#define PLATFORM_CPUID "cpuid"
#define PLATFORM_PINNED_MACHINE "pinned_machine"
#define PLATFORM_MOUNTS "mount_digests" /* only in the file, and only of a guest with mounts */

/* Chosen when a guest boots, and kept through all its snapshots. */
struct hardware {
    char machine[sizeof "pc-q35-99.99"]; /* QEMU's machine type */
    char cpu_model[CPU_MODEL_BYTES];     /* with KVM; "" = the host's CPU */
    bool hides_virtualization;           /* with KVM, the CPU lacks VMX and SVM */
    /* A pinned guest has a CPUID description, or a NIC without USO. Releases up to 0.6.0 would give it the host's CPU
     * and USO instead, so its snapshots need CC_TRAIT_HARDWARE. */
    bool is_pinned;
    bool has_one_core_per_socket; /* of a guest with a named model; a description decides that by itself */
    bool has_booted;              /* the guest had booted before its snapshot, so it never loads its kernel again */
    json_t *cpuid;                /* owned (machine/cpuid.h); NULL unless it is pinned and has the host's CPU */
};
void hardware_done(struct hardware *hardware);
/* Returns the constant string that follows the other properties of virtio-net-pci. */
const char *hardware_nic_options(const struct hardware *hardware);
/* Returns the constant string that follows the number of vCPUs in the value of -smp. */
const char *hardware_topology(const struct hardware *hardware);

/* Dies with the cause unless QEMU runs in its jail and has the machine type for new guests. Returns QEMU's version, in
 * static storage. */
const char *platform_test_qemu(void);
/* A new object with a key for each machine type that a snapshot may have here. NULL if QEMU does not run. */
json_t *platform_machines(void);
/* For new guests: by COCOON_QEMU_ACCELERATOR, else KVM if a test machine runs with it. */
const char *platform_hypervisor(void);
/* Why that is not KVM, as "cause; remedy" in static storage; NULL if it is. */
const char *platform_kvm_obstacle(void);
/* On a host with KVM: why QEMU refuses the CPU that new guests get, in static storage; NULL if it starts it. */
const char *platform_cpu_obstacle(void);
/* record: of a VM or a snapshot. */
bool platform_uses_kvm(const json_t *record);
/* Whether the running guest may have VMX or SVM, as one that release 0.4.0 or earlier booted with KVM. */
bool platform_may_nest(const json_t *vm);
/* files: the checked snapshot that the guest resumes, or NULL for a boot. */
struct hardware platform_hardware(const json_t *vm, const char *files);
/* Adds it to the record of the VM's process, for platform_save. */
void platform_record(json_t *vm, const struct hardware *hardware);
/* The value of -accel, a constant. */
const char *platform_accelerator(const json_t *vm);
/* The value of -cpu. The caller frees it. */
char *platform_cpu(bool uses_kvm, const struct hardware *hardware);
/* Writes PLATFORM_FILE into a snapshot's directory. */
void platform_save(const json_t *vm, const char *files, bool has_booted);
/* Dies with the cause unless a VM with this configuration can resume from the snapshot. Of the snapshot's
 * description, only a machine type, a CPU model and a checked description of the CPU reach QEMU's command line. */
void platform_check(const json_t *config, const json_t *snapshot, const char *files);

#endif
