#include "meta/epoch.h"

#include <string.h>

#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"

#define PIN_PREFIX "hibernate-"
#define PIN_DIGITS 16
#define DIGEST_PREFIX "sha256:"
/* As in oci/manifest.h, which this layer does not include. */
#define ANNOTATION_COPIED_FROM "cocoonstack.snapshot.copied-from"
#define ANNOTATION_KEPT_AS "cocoonstack.snapshot.kept-as"

int cc_epoch_compare(struct cc_epoch left, struct cc_epoch right) {
    if (left.pod != right.pod)
        return left.pod < right.pod ? -1 : 1;
    return (left.save > right.save) - (left.save < right.save);
}

struct cc_epoch cc_epoch_max(struct cc_epoch left, struct cc_epoch right) {
    return cc_epoch_compare(left, right) < 0 ? right : left;
}

/* Returns what follows the number; NULL when there is none or it is too large. */
static const char *read_number(const char *text, int32_t *ret) {
    size_t digits = strspn(text, "0123456789");
    *ret = 0;
    for (size_t i = 0; i < digits; i++) {
        if (*ret > CC_EPOCH_MAX / 10)
            return NULL;
        *ret = *ret * 10 + (text[i] - '0');
    }
    return digits > 0 ? text + digits : NULL;
}

static const char *read_epoch(const char *text, struct cc_epoch *ret) {
    const char *rest = read_number(text, &ret->pod);
    return rest && *rest == '.' ? read_number(rest + 1, &ret->save) : NULL;
}

/* It becomes a part of a URL. */
static bool is_digest(const char *text) {
    size_t prefix = strlen(DIGEST_PREFIX);
    return cc_text_starts_with(text, DIGEST_PREFIX) && strlen(text) == CC_DIGEST_BYTES - 1 &&
           prefix + strspn(text + prefix, "0123456789abcdef") == CC_DIGEST_BYTES - 1;
}

struct cc_memory_id cc_memory_id_parse(const char *text) {
    struct cc_memory_id id = {0};
    const char *rest = read_epoch(cc_text_or(text, ""), &id.epoch);
    if (!rest || (*rest && (*rest != ' ' || !is_digest(rest + 1))))
        return (struct cc_memory_id){0};
    if (*rest)
        memcpy(id.digest, rest + 1, sizeof id.digest);
    return id;
}

const char *cc_memory_id_encode(const struct cc_memory_id *id, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%d.%d%s%s", (int)id->epoch.pod, (int)id->epoch.save, *id->digest ? " " : "",
                           id->digest);
}

struct cc_epoch cc_epoch_of_manifest(const struct cc_strmap *annotations) {
    if (cc_strmap_has(annotations, ANNOTATION_COPIED_FROM) || cc_strmap_has(annotations, ANNOTATION_KEPT_AS))
        return (struct cc_epoch){0};
    return cc_memory_id_parse(cc_strmap_get(annotations, CC_ANNOTATION_EPOCH)).epoch;
}

/* 0.2.0 carries the annotation into its own copies, which have another copied-from. */
void cc_memory_id_of_manifest(const struct cc_strmap *annotations, struct cc_memory_id *id) {
    const char *copied_from = cc_strmap_text(annotations, ANNOTATION_COPIED_FROM);
    struct cc_epoch replaced = {0};
    const char *rest = read_epoch(cc_strmap_text(annotations, CC_ANNOTATION_REPLACES), &replaced);
    bool is_valid = *copied_from && rest && *rest == ' ' && cc_text_equal(rest + 1, copied_from);
    id->epoch = cc_epoch_of_manifest(annotations);
    id->outdated_at = is_valid ? (struct cc_epoch){replaced.pod, replaced.save + 1} : (struct cc_epoch){0};
}

void cc_epoch_mark_copy(struct cc_epoch replaced, const char *copied_from, struct cc_strmap *annotations,
                        struct cc_arena *arena) {
    const char *epoch = cc_memory_id_encode(&(struct cc_memory_id){.epoch = replaced}, arena);
    cc_strmap_set(annotations, arena, CC_ANNOTATION_REPLACES, cc_arena_printf(arena, "%s %s", epoch, copied_from));
}

/* A rollback is recorded under the epoch of the snapshot that it replaces, so an equal epoch is outdated too. */
bool cc_tag_is_outdated(const struct cc_memory_id *tag, const struct cc_memory_id *recorded) {
    bool is_copy = tag->outdated_at.save > 0;
    return (is_copy || tag->epoch.pod > 0) &&
           cc_epoch_compare(is_copy ? tag->outdated_at : tag->epoch, recorded->epoch) <= 0 &&
           !cc_text_equal(tag->digest, recorded->digest);
}

const char *cc_pin_tag(const char *digest, struct cc_arena *arena) {
    return *digest ? cc_arena_printf(arena, PIN_PREFIX "%.*s", PIN_DIGITS, digest + strlen(DIGEST_PREFIX)) : NULL;
}

bool cc_is_pin_tag(const char *tag) {
    return cc_text_starts_with(tag, PIN_PREFIX) && strlen(tag) == strlen(PIN_PREFIX) + PIN_DIGITS &&
           strspn(tag + strlen(PIN_PREFIX), "0123456789abcdef") == PIN_DIGITS;
}

int32_t cc_pod_number(const struct cc_pod *pod) {
    int32_t number = 0;
    return cc_parse_int32(cc_pod_annotation(pod, CC_KEY_EPOCH), 1, CC_EPOCH_MAX, &number) ? number : 0;
}

struct cc_memory_id cc_pod_memory(const struct cc_pod *pod) {
    struct cc_memory_id saved = cc_memory_id_parse(cc_pod_annotation(pod, CC_KEY_SNAPSHOT));
    struct cc_memory_id named = cc_memory_id_parse(cc_pod_annotation(pod, CC_KEY_RESUME_FROM));
    return cc_epoch_compare(saved.epoch, named.epoch) > 0 ? saved : named;
}

struct cc_epoch cc_pod_epoch(const struct cc_pod *pod) {
    return cc_epoch_max((struct cc_epoch){cc_pod_number(pod), 0}, cc_pod_memory(pod).epoch);
}
