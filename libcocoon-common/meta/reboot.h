/* The keys of a reboot, in which a set's main agent gives up its memory and boots from the disk of its snapshot.
 *
 * A user writes CC_KEY_REBOOT_REQUEST. The operator accepts it in one write, which removes the request, puts the sizes
 * into spec.agent, clears spec.suspend and adds CC_KEY_REBOOT. A refusal writes only the two annotations. Either way
 * status.reboot then gets the request's id. A request that is still there has therefore changed nothing. */
#ifndef CC_META_REBOOT_H
#define CC_META_REBOOT_H

/* Of a set: {"id": ..., "uid": ..., "generation": ..., "cpu": ..., "memory": ..., "storage": ...}. The UID and the
 * generation are those of the set. The id is a label value, and the sizes are optional quantities as strings. */
#define CC_KEY_REBOOT_REQUEST "cocoonset.cocoonstack.io/reboot-request"
#define CC_REBOOT_REQUEST_BYTES_MAX 1024
/* Of a set: the operator's record of the reboot that it has accepted. */
#define CC_KEY_REBOOT "cocoonset.cocoonstack.io/reboot"

/* Of a running pod: a token, a space, and a list for cc_mounts_parse. Its node is to prepare those images, so that the
 * guest need not be stopped while they are downloaded. */
#define CC_KEY_PREPARE_REQUEST "vm.cocoonstack.io/prepare-request"
/* The node's response: the token, followed by a space and the error if it has failed. */
#define CC_KEY_PREPARE_RESULT "vm.cocoonstack.io/prepare-result"
/* The label of Nodes whose agent responds to that request (meta/platform.h). */
#define CC_KEY_PREPARES_MOUNTS "platform.cocoonstack.io/prepares-mounts"

/* Of a pod, the id of a reboot: the guest is to stop its command and write its files to its disk before it is saved. An
 * agent of 0.8.0 does not stop the command. */
#define CC_KEY_SYNC_REQUEST "vm.cocoonstack.io/sync-request"
/* The node's response, which it writes before that save: the id, a space, and one of the three words. */
#define CC_KEY_SYNC_RESULT "vm.cocoonstack.io/sync-result"
#define CC_SYNC_DONE "true"
#define CC_SYNC_OLD "old"      /* done by a guest of release 0.6.0 or earlier, whose disk cannot grow */
#define CC_SYNC_FAILED "false" /* replaces the others if the last sync before the save fails */
/* Of a new pod, the digest of a manifest: that snapshot is booted, and any other is resumed. */
#define CC_KEY_BOOT_FROM "vm.cocoonstack.io/boot-from"
/* The same digest, which the node writes before it boots. An older node resumes the guest, and writes nothing. */
#define CC_KEY_BOOTED_FROM "vm.cocoonstack.io/booted-from"
/* Written with it, and removed once the guest has responded. The node keeps the VM only if that removal finds the pod
 * not terminating, so deleting an unchanged pod that has this key cancels the boot. An agent of 0.8.0 omits it. */
#define CC_KEY_BOOT_PENDING "vm.cocoonstack.io/boot-pending"

/* The trait of hosts that do both, and its label (meta/platform.h). No snapshot needs it. An older agent removes the
 * label, like that of any trait that it does not offer. */
#define CC_TRAIT_BOOTS_DISKS "boots-disks"
#define CC_KEY_BOOTS_DISKS "platform.cocoonstack.io/" CC_TRAIT_BOOTS_DISKS

#endif
