#include "api/summary.h"

#include <string.h>

#include "api/decode_internal.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"

const char *cc_created_by_printable(const char *text, struct cc_arena *arena) {
    if (cc_text_is_empty(text))
        return "";
    char *copy = cc_arena_strndup(arena, text, strnlen(text, CC_CREATED_BY_BYTES_MAX));

    for (char *at = copy; *at; at++)
        if (*at < ' ' || *at > '~')
            *at = '?';
    return copy;
}

const char *cc_created_by(const struct cc_object_meta *meta, struct cc_arena *arena) {
    return cc_created_by_printable(cc_strmap_get(&meta->annotations, CC_KEY_CREATED_BY), arena);
}

struct cc_wall cc_summary_earlier_end(struct cc_wall a, struct cc_wall b) {
    return cc_wall_is_set(a) && (!cc_wall_is_set(b) || a.ns < b.ns) ? a : b;
}

struct cc_summary cc_summary_decode(const json_t *json, struct cc_arena *arena) {
    const char *memory = cc_json_text(json, "memory");
    int64_t cpus = cc_json_int(json, "cpus", 0);
    struct cc_quantity quantity;
    bool has_memory = memory && cc_quantity_parse(memory, &quantity, NULL) == 0 && !quantity.negative;

    return (struct cc_summary){.created_by = cc_created_by_printable(cc_json_text(json, "createdBy"), arena),
                               .cpus = cpus > 0 ? cpus : 0,
                               .memory_bytes = has_memory ? cc_quantity_units(&quantity) : 0,
                               .last_use = cc_api_time(json, "lastUse"),
                               .end = cc_api_time(json, "end")};
}

bool cc_summary_is_empty(const struct cc_summary *summary) {
    return cc_summary_equal(summary, &(struct cc_summary){0});
}

static bool is_same_second(struct cc_wall a, struct cc_wall b) {
    char text_a[CC_RFC3339_BYTES], text_b[CC_RFC3339_BYTES];

    return a.ns == b.ns || cc_text_equal(cc_rfc3339_seconds(a, text_a), cc_rfc3339_seconds(b, text_b));
}

bool cc_summary_equal(const struct cc_summary *a, const struct cc_summary *b) {
    return cc_text_equal(cc_text_or(a->created_by, ""), cc_text_or(b->created_by, "")) && a->cpus == b->cpus &&
           a->memory_bytes == b->memory_bytes && is_same_second(a->last_use, b->last_use) &&
           is_same_second(a->end, b->end);
}

json_t *cc_summary_encode(const struct cc_summary *summary) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *json = json_object();
    char time[CC_RFC3339_BYTES];

    cc_json_set_text_nonempty(json, "createdBy", summary->created_by);
    if (summary->cpus > 0)
        cc_json_set_int(json, "cpus", summary->cpus);
    if (summary->memory_bytes > 0)
        cc_json_set_text(json, "memory", cc_quantity_format_bytes(summary->memory_bytes, &arena));
    if (cc_wall_is_set(summary->last_use))
        cc_json_set_text(json, "lastUse", cc_rfc3339_seconds(summary->last_use, time));
    if (cc_wall_is_set(summary->end))
        cc_json_set_text(json, "end", cc_rfc3339_seconds(summary->end, time));
    return json;
}

json_t *cc_summary_patch(const struct cc_summary *summary) {
    json_t *patch = json_pack("{s:n, s:n, s:n, s:n, s:n}", "createdBy", "cpus", "memory", "lastUse", "end");

    json_object_update_new(patch, cc_summary_encode(summary));
    return patch;
}
