/* How a node agent keeps its host from being drained or scaled down when no pod does. */
#ifndef CC_META_ONLY_COPY_H
#define CC_META_ONLY_COPY_H

/* An annotation of a virtual Node, set by its agent: the host has files of a VM that exist nowhere else. */
#define CC_KEY_ONLY_COPY "cocoonstack.io/only-copy"

#endif
