/* What the operator notes on the :hibernate manifest that it copies for a fork. Both are hints: they decide where a pod
 * runs and for how long a node caches a snapshot, and never who may read one. */
#ifndef CC_META_FORK_SOURCE_H
#define CC_META_FORK_SOURCE_H

/* "REPOSITORY:TAG" of the CocoonSnapshot's own manifest. */
#define CC_ANNOTATION_FORK_SOURCE "cocoonstack.snapshot.fork-source"
/* The node that captured it; absent for a snapshot of a hibernated guest. */
#define CC_ANNOTATION_CAPTURED_ON "cocoonstack.snapshot.captured-on"

#endif
