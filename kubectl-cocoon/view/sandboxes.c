#include "view/sandboxes.h"

#include <inttypes.h>

#include "api/summary.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"
#include "view/output.h"
#include "view/tree.h"

enum { NAMESPACE, NAME, KIND, STATE, CREATED_BY, CPUS, MEMORY, LAST_USE, END, AGE, SET, POOL, SOURCE, COLUMNS };

const struct cc_object_meta *kc_sandbox_meta(const struct kc_sandbox *sandbox) {
    return sandbox->claim ? &sandbox->claim->base.meta : &sandbox->set->base.meta;
}

static const char *state_of(const struct kc_sandbox *sandbox) {
    if (cc_object_is_deleting(kc_sandbox_meta(sandbox)))
        return "Terminating";
    return cc_text_or(sandbox->set ? sandbox->set->status.phase : sandbox->claim->status.ready.reason, "Pending");
}

/* The maker and the end are also known before the operator has written a summary. */
static struct cc_summary summary_of(const struct kc_sandbox *sandbox, struct cc_arena *arena) {
    const struct cc_cocoonclaim *claim = sandbox->claim;
    struct cc_summary summary = sandbox->set ? sandbox->set->status.summary : claim->status.summary;

    summary.created_by = cc_created_by(kc_sandbox_meta(sandbox), arena);
    summary.end = claim ? cc_summary_earlier_end(claim->shutdown_time, claim->status.deadline) : (struct cc_wall){0};
    if (sandbox->set)
        summary.end = cc_summary_earlier_end(
            summary.end, cc_summary_earlier_end(sandbox->set->expiry.time, sandbox->set->fork.deadline));
    return summary;
}

static const char *source_of(const struct kc_sandbox *sandbox, struct cc_arena *arena) {
    return cc_created_by_printable(cc_strmap_get(&kc_sandbox_meta(sandbox)->annotations, KC_KEY_SOURCE), arena);
}

json_t *kc_sandboxes_json(const struct kc_sandbox *sandboxes, size_t count) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *rows = json_array();

    for (const struct kc_sandbox *sandbox = sandboxes; sandbox < sandboxes + count; sandbox++) {
        const struct cc_object_meta *meta = kc_sandbox_meta(sandbox);
        struct cc_summary summary = summary_of(sandbox, &arena);
        char time[CC_RFC3339_BYTES];
        json_t *row = json_object();

        cc_json_set_text(row, "namespace", meta->namespace);
        cc_json_set_text(row, "name", meta->name);
        cc_json_set_text(row, "kind", sandbox->claim ? cc_cocoonclaim_resource.kind : cc_cocoonset_resource.kind);
        cc_json_set_text(row, "state", state_of(sandbox));
        cc_json_set_text_nonempty(row, "setName", sandbox->set ? sandbox->set->base.meta.name : "");
        cc_json_set_text_nonempty(row, "poolName", sandbox->claim ? sandbox->claim->pool_name : "");
        cc_json_set_text_nonempty(row, "source", source_of(sandbox, &arena));
        cc_json_set_text(row, "creationTimestamp", cc_rfc3339_seconds(meta->creation, time));
        json_object_update_new(row, cc_summary_encode(&summary));
        cc_json_append_new(rows, row);
    }
    return json_pack("{s:o}", "sandboxes", rows);
}

static const char *end_text(struct cc_wall end, struct cc_wall now, struct cc_arena *arena) {
    if (!cc_wall_is_set(end))
        return "";
    return end.ns <= now.ns ? "expired" : kc_age(now, end, arena);
}

static void fill_row(const struct kc_sandbox *sandbox, struct cc_wall now, struct cc_arena *arena, const char **cells) {
    const struct cc_object_meta *meta = kc_sandbox_meta(sandbox);
    struct cc_summary summary = summary_of(sandbox, arena);

    cells[NAMESPACE] = meta->namespace;
    cells[NAME] = meta->name;
    cells[KIND] = sandbox->claim ? "claim" : "set";
    cells[STATE] = state_of(sandbox);
    cells[CREATED_BY] = summary.created_by;
    cells[CPUS] = summary.cpus > 0 ? cc_arena_printf(arena, "%" PRId64, summary.cpus) : "";
    cells[MEMORY] = summary.memory_bytes > 0 ? cc_quantity_format_bytes(summary.memory_bytes, arena) : "";
    cells[LAST_USE] = cc_wall_is_set(summary.last_use) ? kc_age(summary.last_use, now, arena) : "";
    cells[END] = end_text(summary.end, now, arena);
    cells[AGE] = kc_age(meta->creation, now, arena);
    cells[SOURCE] = source_of(sandbox, arena);
    cells[SET] = sandbox->set ? sandbox->set->base.meta.name : "";
    cells[POOL] = sandbox->claim ? sandbox->claim->pool_name : "";
}

void kc_sandboxes_print(const struct kc_sandbox *sandboxes, size_t count, const struct kc_arguments *arguments,
                        struct cc_wall now, FILE *out) {
    static const char *const titles[COLUMNS] = {"NAMESPACE", "NAME",   "KIND",     "STATE",   "CREATED-BY",
                                                "CPUS",      "MEMORY", "LAST-USE", "ENDS-IN", "AGE",
                                                "SET",       "POOL",   "SOURCE"};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    size_t shown[COLUMNS], width = 0;

    for (size_t column = arguments->all_namespaces ? NAMESPACE : NAME; column < COLUMNS; column++)
        if (arguments->output == KC_OUTPUT_WIDE || (column != SET && column != POOL))
            shown[width++] = column;
    const char **cells = CC_ARENA_ARRAY(&arena, const char *, (count + 1) * width);
    const char *row[COLUMNS];

    for (size_t i = 0; i <= count; i++) {
        if (i > 0)
            fill_row(&sandboxes[i - 1], now, &arena, row);
        for (size_t column = 0; column < width; column++)
            cells[i * width + column] = cc_text_or((i > 0 ? row : titles)[shown[column]], "-");
    }
    kc_print_table(out, cells, count + 1, width, arguments->no_headers);
}
