#include "guest/record.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/state.h"
#include "meta/keys.h"
#include "meta/records.h"

static const char *const STAGES[] = {"", "pinned ", "creating ", CC_RECORD_RESUMING};

void op_record_parse(const char *text, const char *set_name, struct cc_arena *arena, struct op_record *ret) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    if (!cc_text_is_empty(text))
        cc_ignore(cc_json_parse(text, strlen(text), CC_RECORD_BYTES_MAX, &json, NULL), "pods and tags rebuild it");
    const char *uid = cc_json_text(json, "uid"), *key = cc_json_text(json, "set");
    json_t *entries = json_object_get(json, "guests");
    *ret = (struct op_record){.set_name = set_name,
                              .uid = uid ? cc_arena_strdup(arena, uid) : NULL,
                              .key = key ? cc_arena_strdup(arena, key) : NULL,
                              .entries = uid && json_is_object(entries) ? json_incref(entries) : json_object()};
}

void op_record_done(struct op_record *record) {
    json_decref(record->entries);
    record->entries = NULL;
}

/* The slot, or the name of the toolbox. */
static const char *key_of(const struct op_record *record, const char *pod_name) {
    size_t prefix = strlen(record->set_name);
    return cc_text_starts_with(pod_name, record->set_name) && pod_name[prefix] == '-' ? pod_name + prefix + 1 : "";
}

/* NULL for one that says nothing. */
static const char *encode_entry(struct op_memory memory, struct cc_arena *arena) {
    /* Every guest begins at 1.0, so a new set needs no write. */
    if (!*memory.id.digest && cc_epoch_compare(memory.id.epoch, (struct cc_epoch){1, 0}) <= 0)
        return NULL;
    return cc_arena_printf(arena, "%s%s", *memory.id.digest ? STAGES[memory.stage] : "",
                           cc_memory_id_encode(&memory.id, arena));
}

struct op_memory op_record_get(const struct op_record *record, const char *pod_name) {
    const char *text = cc_text_or(cc_json_text(record->entries, key_of(record, pod_name)), "");
    enum op_memory_stage stage = OP_MEMORY_RESUMING;
    while (!cc_text_starts_with(text, STAGES[stage]))
        stage--;
    struct cc_memory_id id = cc_memory_id_parse(text + strlen(STAGES[stage]));
    return (struct op_memory){id, *id.digest ? stage : OP_MEMORY_SAVED};
}

void op_record_put(struct op_record *record, const char *pod_name, struct op_memory memory) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = encode_entry(memory, &arena);
    record->is_changed |= !cc_text_equal(text, cc_json_text(record->entries, key_of(record, pod_name)));
    if (text)
        cc_json_set_text(record->entries, key_of(record, pod_name), text);
    else
        json_object_del(record->entries, key_of(record, pod_name));
}

void op_record_set_stage(struct op_record *record, const char *pod_name, enum op_memory_stage stage) {
    op_record_put(record, pod_name, (struct op_memory){op_record_get(record, pod_name).id, stage});
}

void op_record_add_former_slots(const struct op_record *record, struct cc_arena *arena, struct cc_strlist *pod_names) {
    json_t *former cc_cleanup(cc_json_decref_p) = json_copy(record->entries);
    void *at;

    for (size_t i = 0; i < pod_names->count; i++)
        json_object_del(former, key_of(record, pod_names->items[i]));
    at = json_object_iter(former);
    for (size_t i = 0; at && i < OP_RECORD_ENTRIES_MAX; i++, at = json_object_iter_next(former, at)) {
        const char *pod_name = cc_arena_printf(arena, "%s-%s", record->set_name, json_object_iter_key(at));
        if (*op_record_get(record, pod_name).id.digest)
            cc_strlist_add(pod_names, arena, pod_name);
    }
}

const char *op_record_encode(const struct op_record *record, const struct cc_strlist *pod_names, size_t bytes_max,
                             struct cc_arena *arena) {
    const char *uid = cc_text_or(record->uid, ""), *set = cc_text_or(record->key, "");
    json_t *entries = json_object();
    json_t *json cc_cleanup(cc_json_decref_p) = json_pack("{s:s, s:o, s:s}", "uid", uid, "guests", entries, "set", set);
    size_t bytes = strlen("{'uid':'','guests':{},'set':''}") + strlen(uid) + strlen(set);
    for (size_t i = 0; i < pod_names->count && json_object_size(entries) < OP_RECORD_ENTRIES_MAX; i++) {
        const char *key = key_of(record, pod_names->items[i]);
        const char *text = encode_entry(op_record_get(record, pod_names->items[i]), arena);
        if (!text)
            continue;
        bytes += strlen("'':'',") + strlen(key) + strlen(text);
        if (bytes > bytes_max)
            break;
        cc_json_set_text(entries, key, text);
    }
    char *text cc_cleanup(cc_free_p) = cc_json_dump(json);
    return json_object_size(entries) > 0 ? cc_arena_strdup(arena, text) : NULL;
}

bool op_pod_is_behind(const struct cc_pod *pod, struct cc_epoch epoch) {
    return cc_pod_number(pod) > 0 && cc_epoch_compare(cc_pod_epoch(pod), epoch) < 0;
}

/* A save that has an epoch and no digest yet is still to come. */
static struct cc_epoch epoch_before_vm(const struct cc_pod *pod) {
    struct cc_memory_id last = cc_pod_memory(pod);
    if (!*last.digest && last.epoch.save > 0)
        last.epoch.save--;
    return cc_epoch_max((struct cc_epoch){cc_pod_number(pod), 0}, last.epoch);
}

struct op_memory op_memory_after(struct op_memory memory, const struct cc_pod *pod, enum op_pod_activity activity) {
    struct cc_memory_id shown = cc_pod_memory(pod);
    int order = cc_epoch_compare(shown.epoch, memory.id.epoch);
    /* The first pod of a fork has no entry once it runs, so only its VM tells that it has left its snapshot. */
    bool is_new_pod = cc_pod_number(pod) > memory.id.epoch.pod && !op_pod_has_vm(pod);
    if (activity == OP_POD_RUNS && cc_epoch_compare(epoch_before_vm(pod), memory.id.epoch) >= 0)
        return (struct op_memory){.id.epoch = epoch_before_vm(pod)};
    if (*shown.digest && (order > 0 || (order == 0 && is_new_pod && !*memory.id.digest)))
        memory = (struct op_memory){.id = shown};
    if (activity != OP_POD_AT_REST)
        memory.stage = OP_MEMORY_RESUMING;
    else if (memory.stage != OP_MEMORY_PINNED)
        memory.stage = OP_MEMORY_SAVED;
    return memory;
}

struct cc_memory_id op_as_recorded(struct cc_memory_id id) {
    if (id.outdated_at.save > 0)
        id.epoch = (struct cc_epoch){id.outdated_at.pod, id.outdated_at.save - 1};
    return id;
}
