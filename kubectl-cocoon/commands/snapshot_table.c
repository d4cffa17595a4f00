#include "commands/snapshot_table.h"

#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "api/cocoonsnapshot.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/builds.h"
#include "meta/fork.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "view/output.h"
#include "view/tree.h"

#define COLUMNS 10
#define BUILD_COLUMN 1 /* only in the table of a namespace */

/* --- rows --------------------------------------------------------------------------------------------------------- */

static bool has_pod(const struct cc_cocoonset *set, const char *pod_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = set->base.meta.name;
    int32_t slot;

    for (size_t i = 0; i < set->toolbox_count; i++) {
        if (cc_text_equal(cc_toolbox_pod_name(name, set->toolboxes[i].name, &arena), pod_name))
            return true;
    }
    return cc_text_starts_with(pod_name, cc_arena_printf(&arena, "%s-", name)) &&
           cc_parse_int32(pod_name + strlen(name) + 1, 0, set->agent.replicas, &slot);
}

/* The status names the set only once the capture has begun. */
bool kc_snapshot_belongs_to(const struct cc_cocoonsnapshot *snapshot, const char *set_name,
                            const struct cc_cocoonset *set) {
    const char *known =
        cc_text_or(snapshot->status.set_name, cc_strmap_get(&snapshot->base.meta.labels, CC_KEY_SET_NAME));

    if (!cc_text_is_empty(known))
        return cc_text_equal(known, set_name);
    if (!cc_text_equal(snapshot->source_kind, cc_pod_resource.kind))
        return cc_text_equal(snapshot->source_name, set_name);
    return set && has_pod(set, snapshot->source_name);
}

static void set_time(json_t *row, const char *key, struct cc_wall time) {
    char text[CC_RFC3339_BYTES];

    if (cc_wall_is_set(time))
        cc_json_set_text(row, key, cc_rfc3339_seconds(time, text));
}

static void set_sizes(json_t *row, const struct cc_cocoonsnapshot_status *status) {
    int64_t stored = 0, uploaded = 0;

    for (size_t i = 0; i < status->member_count; i++) {
        stored += status->members[i].stored_bytes;
        uploaded += status->members[i].uploaded_bytes;
    }
    cc_json_set_int(row, "storedBytes", stored);
    cc_json_set_int(row, "uploadedBytes", uploaded);
}

static json_t *row_of(const struct cc_cocoonsnapshot *snapshot) {
    const struct cc_object_meta *meta = &snapshot->base.meta;
    const struct cc_cocoonsnapshot_status *status = &snapshot->status;
    json_t *row = json_object();
    struct cc_wall expiry = {0};

    cc_json_set_text(row, "name", meta->name);
    cc_json_set_text(row, "kind", cc_text_or(cc_strmap_get(&meta->labels, CC_KEY_SNAPSHOT_KIND), "named"));
    cc_json_set_new(row, "source",
                    json_pack("{s:s, s:s}", "kind", snapshot->source_kind, "name", snapshot->source_name));
    cc_json_set_text(row, "state",
                     cc_object_is_deleting(meta) ? "Terminating" : cc_text_or(status->phase, CC_SNAPSHOT_PENDING));
    cc_json_set_text_nonempty(row, "tag", status->tag);
    set_time(row, "creationTimestamp", meta->creation);
    if (snapshot->ttl_seconds >= 0 && cc_wall_is_set(status->finished) &&
        !ckd_add(&expiry.ns, status->finished.ns, snapshot->ttl_seconds * CC_NS_PER_S))
        set_time(row, "expirationTime", expiry);
    if (cc_cocoonsnapshot_is_ready(snapshot))
        set_sizes(row, status);
    else
        cc_json_set_text_nonempty(row, "message", cc_cocoonsnapshot_message(snapshot));
    return row;
}

static void add_build_names(json_t *row, const struct cc_object *snapshot, const struct cc_object_list *all) {
    json_t *names cc_cleanup(cc_json_decref_p) = json_array();

    for (size_t i = 0; i < snapshot->meta.labels.count; i++) {
        const char *name = kc_build_name_of_key(snapshot->meta.labels.items[i].key);

        if (name && kc_builds_current(all, name) == snapshot)
            cc_json_append_new(names, json_string(name));
    }
    if (json_array_size(names) > 0)
        cc_json_set_new(row, "buildNames", json_incref(names));
}

static int compare_by_age(const void *a, const void *b) {
    const struct cc_object_meta *one = &(*(const struct cc_object *const *)a)->meta;
    const struct cc_object_meta *other = &(*(const struct cc_object *const *)b)->meta;

    if (one->creation.ns != other->creation.ns)
        return one->creation.ns < other->creation.ns ? -1 : 1;
    return strcmp(one->name, other->name);
}

json_t *kc_snapshot_rows(const struct cc_object_list *snapshots, const char *set_name, const struct cc_cocoonset *set) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_object **own = CC_ARENA_ARRAY(&arena, const struct cc_object *, snapshots->count + 1);
    json_t *rows = json_array();
    size_t count = 0;

    for (size_t i = 0; i < snapshots->count; i++) {
        if (!cc_strmap_has(&snapshots->items[i]->meta.labels, CC_KEY_BUILD_STEP) &&
            (!set_name || kc_snapshot_belongs_to(cc_cocoonsnapshot_of(snapshots->items[i]), set_name, set)))
            own[count++] = snapshots->items[i];
    }
    qsort(own, count, sizeof *own, compare_by_age);
    for (size_t i = 0; i < count; i++) {
        json_t *row = row_of(cc_cocoonsnapshot_of(own[i]));

        add_build_names(row, own[i], snapshots);
        cc_json_append_new(rows, row);
    }
    return rows;
}

/* --- text --------------------------------------------------------------------------------------------------------- */

struct line {
    const char *cells[COLUMNS];
};

static struct cc_wall time_of(const json_t *row, const char *key) {
    struct cc_wall time = {0};

    return cc_rfc3339_parse(cc_text_or(cc_json_text(row, key), ""), &time) ? time : (struct cc_wall){0};
}

static const char *build_names_of(const json_t *row, struct cc_arena *arena) {
    const json_t *names = cc_json_member(row, "buildNames");
    const char *text = "";

    for (size_t i = 0; i < json_array_size(names); i++)
        text = cc_arena_printf(arena, "%s%s%s", text, i > 0 ? "," : "", json_string_value(json_array_get(names, i)));
    return cc_text_or(text, "-");
}

static struct line line_of(const json_t *row, struct cc_wall now, struct cc_arena *arena) {
    const json_t *source = cc_json_member(row, "source");
    bool is_pod = cc_text_equal(cc_json_text(source, "kind"), cc_pod_resource.kind);
    struct cc_wall expiry = time_of(row, "expirationTime");

    return (struct line){{
        cc_json_text(row, "name"),
        build_names_of(row, arena),
        cc_json_text(row, "kind"),
        cc_arena_printf(arena, "%s/%s", is_pod ? "pod" : "cocoonset", cc_json_text(source, "name")),
        cc_json_text(row, "state"),
        kc_age(time_of(row, "creationTimestamp"), now, arena),
        kc_size_text(cc_json_int(row, "storedBytes", -1), arena),
        kc_size_text(cc_json_int(row, "uploadedBytes", -1), arena),
        cc_wall_is_set(expiry) ? cc_arena_printf(arena, "in %s", kc_age(now, expiry, arena)) : "-",
        cc_text_or(cc_json_text(row, "message"), "-"),
    }};
}

static void print_table(struct kc_app *app, const json_t *rows, struct cc_wall now) {
    static const struct line titles = {
        {"SNAPSHOT", "BUILD", "KIND", "SOURCE", "STATE", "AGE", "STORED", "UPLOADED", "EXPIRES", "MESSAGE"}};
    size_t count = json_array_size(rows) + 1;
    const char **cells = CC_ARENA_ARRAY(&app->arena, const char *, count *COLUMNS);
    bool has_builds = app->arguments.name_count == 0;
    size_t used = 0;

    for (size_t i = 0; i < count; i++) {
        struct line line = i == 0 ? titles : line_of(json_array_get(rows, i - 1), now, &app->arena);

        for (size_t column = 0; column < COLUMNS; column++)
            if (has_builds || column != BUILD_COLUMN)
                cells[used++] = line.cells[column];
    }
    kc_print_table(app->out, cells, count, has_builds ? COLUMNS : COLUMNS - 1, app->arguments.no_headers);
}

void kc_snapshot_table_print(struct kc_app *app, const json_t *rows, struct cc_wall now) {
    const json_t *row;
    size_t i;

    if (app->arguments.output != KC_OUTPUT_NAME) {
        print_table(app, rows, now);
        return;
    }
    json_array_foreach (rows, i, row)
        fprintf(app->out, KC_SNAPSHOT_TYPE "/%s\n", cc_json_text(row, "name"));
}
