/* A capture that forks clone on its host, before or without an upload (docs/internals/snapshot-record.md). Pure.
 * Results are in the arena. */
#ifndef CC_META_LOCAL_CAPTURE_H
#define CC_META_LOCAL_CAPTURE_H

#include <jansson.h>

#include "api/node.h"
#include "meta/keys.h"

/* Of a virtual Node, set by its agent: the label has cc_local_capture_label, and the annotation is a JSON object with a
 * cc_capture_report for each tag. */
#define CC_KEY_LOCAL_CAPTURES "cocoonstack.io/local-captures"
#define CC_LOCAL_CAPTURES_BYTES_MAX ((size_t)64 * 1024)
/* Of the source's pod, followed by a tag: "<id of the VM> <name of the CocoonSnapshot>". */
#define CC_KEY_LOCAL_CAPTURE_PREFIX CC_KEY_CAPTURE_PREFIX CC_LOCAL_REQUEST_PREFIX
#define CC_LOCAL_REQUEST_PREFIX "local-"
/* Of a fork's first pod: a struct cc_capture_ref. */
#define CC_KEY_FROM_CAPTURE "vm.cocoonstack.io/from-capture"

/* A digest of the agent's version. An older agent leaves the label as it is, and reports another version. */
const char *cc_local_capture_label(const char *agent_version, struct cc_arena *arena);
bool cc_node_captures_locally(const struct cc_node *node); /* node may be NULL */

/* Written as "TAG ID VM". */
struct cc_capture_ref {
    const char *tag;
    const char *id;      /* of the local snapshot, so that no later capture can take its place */
    const char *vm_name; /* of the source */
};
const char *cc_capture_ref_encode(struct cc_capture_ref ref, struct cc_arena *arena);
/* All fields are "" for a malformed text. */
struct cc_capture_ref cc_capture_ref_parse(const char *text, struct cc_arena *arena);

/* No string is NULL. */
struct cc_capture_report {
    const char *id;    /* "" = the node does not list it */
    const char *size;  /* of the guest: meta/guest_size.h */
    const char *error; /* of the last upload; with is_lost, why it is lost */
    bool is_encrypted, is_uploaded, is_lost;
    bool lacks_space; /* the host has refused the last upload for that */
};
json_t *cc_capture_report_encode(const struct cc_capture_report *report); /* a new reference */
/* node may be NULL. A malformed or oversized annotation lists nothing. */
struct cc_capture_report cc_capture_report_of(const struct cc_node *node, const char *tag, struct cc_arena *arena);

#endif
