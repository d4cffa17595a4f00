/* What vk-cocoon knows about cocoon-qemu: a signal, and the fields of the document that `host describe` prints. */
#ifndef CC_META_QEMU_DESCRIPTION_H
#define CC_META_QEMU_DESCRIPTION_H

/* Asks `snapshot save` to fail unless it has stopped its guest already. Programs that do not know it ignore it. */
#define CC_QEMU_CANCEL_SIGNAL SIGWINCH

/* Strings. */
#define CC_QEMU_VERSION "version"
#define CC_QEMU_HYPERVISOR "hypervisor"
#define CC_QEMU_PLATFORM "platform"         /* the host's traits (meta/platform.h); never empty */
#define CC_QEMU_KVM_OBSTACLE "kvm_obstacle" /* why guests are emulated, with the remedy; absent with KVM */
#define CC_QEMU_CPU_OBSTACLE "cpu_obstacle" /* why QEMU refuses the CPU of new guests; absent if it does not */

/* Booleans, which are false when absent. */
#define CC_QEMU_LIMITS_CPU "limits_cpu" /* the flags --cpu-weight, --cpu-quota-us and --cpu-period-us */
#define CC_QEMU_SHARES "shares"         /* the flag --share, and `vm compact` */
#define CC_QEMU_DRAFTS "drafts"         /* `snapshot import --draft` and `--onto` */

#endif
