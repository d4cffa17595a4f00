#include "meta/discarded.h"

#include <string.h>

#include "api/enums.h"
#include "base/codec.h"
#include "base/text.h"
#include "meta/vm_spec.h"

#define HASH_DIGITS 10

const char *cc_discarded_tag(const char *pod_uid, struct cc_arena *arena) {
    char digest[CC_DIGEST_BYTES];

    cc_digest_of(pod_uid, strlen(pod_uid), digest);
    return cc_arena_printf(arena, CC_KIND_DISCARDED "-%.*s", HASH_DIGITS, digest + strlen("sha256:"));
}

void cc_discarded_annotate(const struct cc_pod *pod, const char *tag, struct cc_strmap *annotations,
                           struct cc_arena *arena) {
    const char *class = cc_strmap_text(&pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS);

    if (!cc_text_equal(tag, cc_discarded_tag(pod->base.meta.uid, arena)))
        return;
    cc_strmap_set(annotations, arena, CC_ANNOTATION_POD_OS,
                  cc_enum_default(CC_ENUM_OS, cc_pod_annotation(pod, CC_KEY_OS)));
    cc_strmap_set(annotations, arena, CC_ANNOTATION_POD_BACKEND,
                  cc_enum_default(CC_ENUM_BACKEND, cc_pod_annotation(pod, CC_KEY_BACKEND)));
    cc_strmap_set(annotations, arena, CC_ANNOTATION_KEPT_FOR,
                  cc_arena_printf(arena, "%s-%s", pod->base.meta.name, tag));
    if (*class)
        cc_strmap_set(annotations, arena, CC_ANNOTATION_POD_CLASS, class);
}
