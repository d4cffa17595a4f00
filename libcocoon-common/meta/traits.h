/* The names of traits: what a host offers, and what a snapshot needs (docs/reference/placement.md). Stored snapshots
 * have them, so a name must keep its meaning. cocoon-qemu's runtimes and machine types are traits by their own names.
 */
#ifndef CC_META_TRAITS_H
#define CC_META_TRAITS_H

#define CC_TRAIT_CLI "cocoon-cli"
#define CC_TRAIT_KVM "qemu-kvm"
#define CC_TRAIT_EMULATION "qemu-tcg"

/* Prefixes. */
#define CC_TRAIT_VENDOR "vendor."
#define CC_TRAIT_CPU "cpu." /* VENDOR-FAMILY-MODEL */
#define CC_TRAIT_FEATURE "feature."
#define CC_TRAIT_MODEL "model."
#define CC_TRAIT_BOOT_MODEL "boot-model." /* of the host's new guests; no snapshot needs it */

#endif
