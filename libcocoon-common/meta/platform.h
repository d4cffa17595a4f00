/* A platform is a list of traits, separated by commas, that begins with a runtime. A host can resume a snapshot if its
 * platform has each trait of the snapshot's (docs/reference/hosts.md#placement). NULL and "" mean unknown, and exclude
 * nothing. Results are in the arena. Pure. */
#ifndef CC_META_PLATFORM_H
#define CC_META_PLATFORM_H

#include <jansson.h>

#include "api/pod.h"
#include "meta/traits.h"

#define CC_PLATFORM_BYTES_MAX 16384
#define CC_PLATFORM_TRAITS_MAX 800

#define CC_ANNOTATION_PLATFORM "cocoonstack.snapshot.platform" /* of a manifest */
/* A virtual Node has a label with this prefix for each trait, and one that names its runtime. */
#define CC_TRAIT_LABEL_PREFIX "platform.cocoonstack.io/"
#define CC_RUNTIME_LABEL CC_TRAIT_LABEL_PREFIX "runtime"
/* Of a pod: the platform that its node affinity requires. */
#define CC_KEY_PLATFORM "vm.cocoonstack.io/platform"
/* A pod annotation that holds a struct cc_refusal. It is valid only while the pod's reason is
 * CC_POD_REASON_OTHER_PLATFORM, _NOT_LOADED or _MEMORY_PRESSURE. */
#define CC_KEY_PLATFORM_REFUSAL "vm.cocoonstack.io/platform-refusal"

/* Empty if the text exceeds a limit, or a trait is no valid name of a label. The other functions read theirs so. */
struct cc_strlist cc_platform_parse(const char *platform, struct cc_arena *arena);
const char *cc_platform_union(const char *first, const char *second, struct cc_arena *arena);
/* The traits that `offered` lacks; "" = none, or either platform is unknown. */
const char *cc_platform_missing(const char *needed, const char *offered, struct cc_arena *arena);
/* Without the CPU features that are not known to differ between hosts of one CPU model. They would double a pod's size.
 */
const char *cc_platform_essentials(const char *platform, struct cc_arena *arena);
/* Returns only the platform's exclusions, which are the traits that begin with CC_TRAIT_NOT. */
const char *cc_platform_exclusions(const char *platform, struct cc_arena *arena);
/* Returns the exclusion that keeps a pod off all Nodes with the CC_TRAIT_KIND of these labels; "" if they have none. */
const char *cc_platform_other_kind(const struct cc_strmap *labels, struct cc_arena *arena);
/* "a host with ...", for messages. */
const char *cc_platform_describe(const char *platform, struct cc_arena *arena);

void cc_platform_add_labels(const char *platform, json_t *labels);
/* Estimates the platform that a snapshot needs if its guest has booted on a Node with these labels. The result lacks
 * the machine type, since the labels do not say which one new guests get. */
const char *cc_platform_of_new_guests(const struct cc_strmap *labels, struct cc_arena *arena);
/* Adds the node affinity and CC_KEY_PLATFORM to a new pod that has no required affinity. Nodes that state no platform
 * remain eligible, but those with the platform's runtime are preferred. */
void cc_platform_require(const char *platform, json_t *pod);
/* Whether that affinity excludes a Node with these labels. */
bool cc_platform_excludes(const char *platform, const struct cc_strmap *labels);

/* What a node has found a snapshot to need. Written as "PLATFORM SOURCE". */
struct cc_refusal {
    const char *platform;
    const char *source; /* the digest of a manifest, or the pod's image; "" = the registry may lack that snapshot */
};
const char *cc_refusal_encode(struct cc_refusal refusal, struct cc_arena *arena);
/* Both fields are "" for NULL or a malformed text. */
struct cc_refusal cc_refusal_parse(const char *text, struct cc_arena *arena);

#endif
