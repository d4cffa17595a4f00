/* How the node agent calls cocoon-image, which merges the layers of an untrusted container image in a sandbox.
 *
 *   cocoon-image merge BOOT_LAYER CONFIG_BYTES [LAYER_BYTES...]
 *   cocoon-image data CONFIG_BYTES [LAYER_BYTES...]
 *
 * `data` is for an image that guests mount. It adds nothing, accepts any platform, and succeeds with CC_MERGE_PLAIN.
 * BOOT_LAYER is the path of the boot layer, which is opened before privileges are dropped. The sizes are decimal.
 *   stdin   a regular file: the image's config blob at offset 0, then its layer blobs, lowest first, without gaps. The
 *           caller has verified their digests. Their compression (none, gzip, zstd) is detected.
 *   stdout  an empty file, or a pipe: receives the merged tar as one zstd frame. Equal input gives an equal tar.
 *   stderr  after a failure, the cause: one line of printable ASCII, at most CC_MERGE_REPORT_BYTES long.
 * The process needs no environment, and is killed when its parent ends. */
#ifndef CC_OCI_IMAGE_MERGE_H
#define CC_OCI_IMAGE_MERGE_H

#include <stdint.h>

#define CC_MERGE_PROGRAM "cocoon-image"
/* Raised when equal input comes to give other files. It belongs in the name of a stored result. */
#define CC_MERGE_VERSION 2
#define CC_MERGE_REPORT_BYTES 1024

/* Exit statuses. Any other status, and a signal, mean FAILED. */
enum cc_merge_exit {
    CC_MERGE_PLAIN = 0,      /* no kernel: written with the boot layer and /.cocoon/image */
    CC_MERGE_FAILED = 1,     /* a fault of the host, such as a full disk: a retry may help */
    CC_MERGE_MERGED = 10,    /* own kernel, and deletions or too many layers: written without additions */
    CC_MERGE_UNCHANGED = 11, /* own kernel, and usable as it is: nothing was written */
    CC_MERGE_REJECTED = 12,  /* damaged, for another platform or beyond a limit: no retry helps */
};

/* Limits that the caller can check before it downloads. The others are in cocoon-image's bounds.h. */
#define CC_MERGE_CONFIG_BYTES_MAX (1 << 20)
#define CC_MERGE_LAYERS_MAX 256
#define CC_MERGE_BYTES_MAX (INT64_C(64) << 30) /* of all layers together, compressed or not */

/* Cloud Hypervisor resumes a guest only if layers + 2 * NICs <= 25. An image with its own kernel and more layers than
 * this is merged, which leaves PCI slots for 4 NICs. */
#define CC_MERGE_UNCHANGED_LAYERS_MAX 16

#endif
