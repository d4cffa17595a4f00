/* The pod annotations by which the operator and a node agree that a guest is idle. Pure. */
#ifndef CC_META_IDLE_H
#define CC_META_IDLE_H

#include "api/cocoonset.h"

/* The value of CC_KEY_ACTIVITY that takes a report of idleness back, or asks for a hibernated guest. */
#define CC_ACTIVITY_IN_USE "in-use"

/* CC_KEY_IDLE_POLICY: "<seconds> <millicores> <bytes per second>", in the arena; "" when idleness is off. */
const char *cc_idle_policy_encode(const struct cc_idle_spec *idle, struct cc_arena *arena);
/* False when it is absent or malformed. */
bool cc_idle_policy_parse(const char *text, struct cc_idle_spec *ret);

/* CC_KEY_ACTIVITY: "idle <RFC 3339 time of the last use> <VM id>". The caller frees it. */
char *cc_idle_report_new(struct cc_wall since, const char *vm_id);
/* False unless the text is a report of that VM. ret_since may be NULL. */
bool cc_idle_report_parse(const char *text, const char *vm_id, struct cc_wall *ret_since);

/* The pod is asked to hibernate only as long as nobody uses it. */
bool cc_pod_hibernates_if_idle(const struct cc_pod *pod);

#endif
