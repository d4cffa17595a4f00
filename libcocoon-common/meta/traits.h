/* The names of traits: what a host offers, and what a snapshot needs (docs/reference/hosts.md#placement). Stored
 * snapshots have them, so a name must keep its meaning. cocoon-qemu's runtimes and machine types are traits by their
 * own names.
 */
#ifndef CC_META_TRAITS_H
#define CC_META_TRAITS_H

#define CC_TRAIT_CLI "cocoon-cli"
#define CC_TRAIT_KVM "qemu-kvm"
#define CC_TRAIT_EMULATION "qemu-tcg"
#define CC_TRAIT_HARDWARE "hardware.v2" /* cocoon-qemu keeps a guest's CPU description, and a NIC without USO */
/* The node's agent reads images that are stored in parts (oci/split_blob.h). */
#define CC_TRAIT_SPLIT_IMAGES "split-images"

/* Prefixes. */
#define CC_TRAIT_VENDOR "vendor."
#define CC_TRAIT_CPU "cpu."         /* VENDOR-FAMILY-MODEL */
#define CC_TRAIT_FEATURE "feature." /* of the host's CPU, as /proc/cpuinfo names it */
#define CC_TRAIT_CPUID "cpuid."     /* a feature that KVM offers to guests, as QEMU names it */
#define CC_TRAIT_MODEL "model."
#define CC_TRAIT_BOOT_MODEL "boot-model." /* of the host's new guests; no snapshot needs it */
#define CC_TRAIT_KIND "kind." /* a digest that hosts with the same traits and kernel share; no snapshot needs it */
#define CC_TRAIT_NOT "not."   /* prefixes a trait that the host must lack; only the operator adds these */

#endif
