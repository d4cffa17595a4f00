/* The annotation that a node changes only to give its pod a new resourceVersion (kube/ordered_patch.h). Nothing reads
 * its value. */
#ifndef CC_META_WRITE_FENCE_H
#define CC_META_WRITE_FENCE_H

#define CC_KEY_WRITE_FENCE "vm.cocoonstack.io/write-fence"

#endif
