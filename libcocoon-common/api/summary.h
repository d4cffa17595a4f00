/* status.summary of a CocoonSet or a CocoonClaim (struct cc_summary), and the annotations that it is made of. Pure. */
#ifndef CC_API_SUMMARY_H
#define CC_API_SUMMARY_H

#include "api/cocoonset.h"

/* Of a set or a claim: "user@host", as its client reports it. Any user can write it, so nothing decides on it. */
#define CC_KEY_CREATED_BY "client.cocoonstack.io/created-by"
#define CC_CREATED_BY_BYTES_MAX 128
/* Of a pod, by its node: the RFC 3339 time of its last exec, attach or port-forward session. */
#define CC_KEY_LAST_USE "vm.cocoonstack.io/last-use"

/* The first CC_CREATED_BY_BYTES_MAX bytes, with "?" for each that is not printable ASCII. In the arena; "" for NULL. */
const char *cc_created_by_printable(const char *text, struct cc_arena *arena);
/* The same of an object's annotation. */
const char *cc_created_by(const struct cc_object_meta *meta, struct cc_arena *arena);
/* The earlier of two times, each of which may be unset. */
struct cc_wall cc_summary_earlier_end(struct cc_wall a, struct cc_wall b);

/* json: the summary, or NULL. What is malformed reads as unknown. */
struct cc_summary cc_summary_decode(const json_t *json, struct cc_arena *arena);
bool cc_summary_is_empty(const struct cc_summary *summary);
/* Times are compared in whole seconds. */
bool cc_summary_equal(const struct cc_summary *a, const struct cc_summary *b);
/* Without the unknown fields. New reference. */
json_t *cc_summary_encode(const struct cc_summary *summary);
/* A merge patch that replaces any summary by this one. New reference. */
json_t *cc_summary_patch(const struct cc_summary *summary);

#endif
