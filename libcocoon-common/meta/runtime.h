/* What a snapshot needs of the node that resumes it: its runtime, and support for its kind of image. Pure. */
#ifndef CC_META_RUNTIME_H
#define CC_META_RUNTIME_H

#include <stdbool.h>

/* In a snapshot's manifest: REPOSITORY:TAG of the prepared image that its guest booted from. */
#define CC_ANNOTATION_PREPARED_IMAGE "cocoonstack.snapshot.prepared-image"
/* In a snapshot's manifest: REPOSITORY:TAG of the disk that cocoon-qemu built from that image. */
#define CC_ANNOTATION_PREPARED_DISK "cocoonstack.snapshot.prepared-disk"
/* In a snapshot's manifest: LAYER=DIGEST of each disk that the cocoon CLI built, separated by commas. */
#define CC_ANNOTATION_LAYER_DIGESTS "cocoonstack.snapshot.layer-digests"

/* hypervisor: from the record of a VM or snapshot; may be NULL. cocoon-qemu writes "qemu-" and its accelerator. */
bool cc_hypervisor_is_cocoon_qemu(const char *hypervisor);
/* The `backend` of the pods that it runs: the argument or a static string. cocoon-qemu stands in for the default. */
const char *cc_backend_of_hypervisor(const char *hypervisor);

#endif
