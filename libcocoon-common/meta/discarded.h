/* The tag under which a node saves a guest that it removes from a set which stays. It derives from the pod's UID, so
 * the operator finds it by status.guests alone, and no other pod's write can replace it. Pure. */
#ifndef CC_META_DISCARDED_H
#define CC_META_DISCARDED_H

#include "api/pod.h"

/* Of the manifest: what the pod said about its guest, since the spec may have been edited. */
#define CC_ANNOTATION_POD_OS "cocoonstack.snapshot.pod-os"
#define CC_ANNOTATION_POD_BACKEND "cocoonstack.snapshot.pod-backend"
#define CC_ANNOTATION_POD_CLASS "cocoonstack.snapshot.pod-cpu-class"
/* The name of the CocoonSnapshot that it is to get. Without one, the tag expires. Nodes up to 0.8.0 do not write it. */
#define CC_ANNOTATION_KEPT_FOR "cocoonstack.snapshot.kept-for"

/* "discarded-<10 hex digits>", in the arena. */
const char *cc_discarded_tag(const char *pod_uid, struct cc_arena *arena);
/* Adds those annotations if the tag is that of this pod. */
void cc_discarded_annotate(const struct cc_pod *pod, const char *tag, struct cc_strmap *annotations,
                           struct cc_arena *arena);

#endif
