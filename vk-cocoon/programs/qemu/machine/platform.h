/* The virtual hardware, and whether this host can resume what another one saved. */
#ifndef CQ_MACHINE_PLATFORM_H
#define CQ_MACHINE_PLATFORM_H

#include <jansson.h>
#include <stdbool.h>

#define QEMU_PROGRAM "qemu-system-x86_64"
#define QEMU_MACHINE "pc-q35-7.2"
#define HYPERVISOR_KVM "qemu-kvm"
#define HYPERVISOR_TCG "qemu-tcg"
#define PLATFORM_FILE "machine.json"
/* A key of that file, and of the private part of a VM's record. */
#define HIDES_VIRTUALIZATION "hides_virtualization"

/* For new guests: by COCOON_QEMU_ACCELERATOR, else KVM if a test machine runs with it. */
const char *platform_hypervisor(void);
/* Why that is not KVM, as "cause; remedy" in static storage; NULL if it is. */
const char *platform_kvm_obstacle(void);
/* record: of a VM or a snapshot. */
bool platform_uses_kvm(const json_t *record);
/* Whether a guest of KVM gets a CPU without VMX and SVM. One that has booted with them keeps them until its next boot.
 * files: the checked snapshot that it resumes, or NULL. */
bool platform_hides_virtualization(const char *files);
/* The value of -cpu. */
const char *platform_cpu(bool uses_kvm, bool hides_virtualization);
/* Writes PLATFORM_FILE into a snapshot's directory. */
void platform_save(const json_t *vm, const char *files);
/* Dies with the cause unless a VM with this configuration can resume from the snapshot. The snapshot's description of
 * its machine is only compared; none of it reaches QEMU's command line. */
void platform_check(const json_t *config, const json_t *snapshot, const char *files);

#endif
