#include "guest/sizes.h"

#include <stddef.h>
#include <string.h>

#include "api/pod_requests.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/drift.h"
#include "meta/guest_size.h"
#include "meta/mounts.h"

#define DISK_DEFAULT_BYTES (INT64_C(10) << 30)
#define NONE_STATED "default"
#define MOUNTS_PREFIX "mounts=" /* its value has commas, so it is the last */

static struct cc_compute compute_of(const struct cc_resources *resources, const char *name) {
    return (struct cc_compute){cc_text_or(cc_resource_get(&resources->limits, name), ""),
                               cc_text_or(cc_resource_get(&resources->requests, name), "")};
}

struct op_sizes op_sizes_of_options(const struct cc_vm_options *vm) {
    return (struct op_sizes){compute_of(&vm->resources, "cpu"), compute_of(&vm->resources, "memory"), vm->storage,
                             vm->mounts};
}

struct op_sizes op_sizes_of_spec(const struct cc_cocoonset *set) {
    return op_sizes_of_options(&set->agent.vm);
}

struct op_sizes op_sizes_of_pod(const struct cc_pod *pod, struct cc_arena *arena) {
    struct cc_built_from built;
    cc_built_from_pod(pod, arena, &built);
    cc_built_from_parse(cc_pod_annotation(pod, CC_KEY_BUILT_FROM), arena, &built);
    return (struct op_sizes){built.cpu, built.memory, built.vm.storage, cc_pod_annotation(pod, CC_KEY_MOUNTS)};
}

/* The list stays sorted by name. A quantity of "" removes the entry. */
static void put_entry(struct cc_resource_list *list, struct cc_resource_entry entry, struct cc_arena *arena) {
    struct cc_resource_list next = {CC_ARENA_ARRAY(arena, struct cc_resource_entry, list->count + 1), 0};
    size_t i = 0;

    for (; i < list->count && strcmp(list->items[i].name, entry.name) < 0; i++)
        next.items[next.count++] = list->items[i];
    if (*entry.quantity)
        next.items[next.count++] = entry;
    for (; i < list->count; i++)
        if (!cc_text_equal(list->items[i].name, entry.name))
            next.items[next.count++] = list->items[i];
    *list = next;
}

struct cc_vm_options op_options_with_sizes(const struct cc_vm_options *vm, struct op_sizes sizes,
                                           struct cc_arena *arena) {
    struct cc_vm_options copy = *vm;
    struct cc_resources *resources = &copy.resources;

    put_entry(&resources->limits, (struct cc_resource_entry){"cpu", sizes.cpu.limit}, arena);
    put_entry(&resources->limits, (struct cc_resource_entry){"memory", sizes.memory.limit}, arena);
    put_entry(&resources->requests, (struct cc_resource_entry){"cpu", sizes.cpu.request}, arena);
    put_entry(&resources->requests, (struct cc_resource_entry){"memory", sizes.memory.request}, arena);
    copy.storage = sizes.storage;
    copy.mounts = sizes.mounts;
    return copy;
}

struct cc_cocoonset op_set_with_sizes(const struct cc_cocoonset *set, struct op_sizes sizes, struct cc_arena *arena) {
    struct cc_cocoonset copy = *set;

    copy.agent.vm = op_options_with_sizes(&set->agent.vm, sizes, arena);
    return copy;
}

static void patch_quantity(json_t *agent, const char *list, const char *name, const char *from, const char *to) {
    json_t *field = json_pack("{s:s?}", name, *to ? to : NULL);
    json_t *change cc_cleanup(cc_json_decref_p) = list ? json_pack("{s:{s:o}}", "resources", list, field) : field;

    if (!cc_text_equal(from, to))
        json_object_update_recursive(agent, change);
}

json_t *op_sizes_patch(struct op_sizes from, struct op_sizes to) {
    json_t *agent cc_cleanup(cc_json_decref_p) = json_object();

    patch_quantity(agent, "limits", "cpu", from.cpu.limit, to.cpu.limit);
    patch_quantity(agent, "limits", "memory", from.memory.limit, to.memory.limit);
    patch_quantity(agent, "requests", "cpu", from.cpu.request, to.cpu.request);
    patch_quantity(agent, "requests", "memory", from.memory.request, to.memory.request);
    patch_quantity(agent, NULL, "storage", from.storage, to.storage);
    return json_object_size(agent) > 0 ? json_incref(agent) : NULL;
}

int64_t op_disk_bytes(struct op_sizes sizes) {
    int64_t bytes = cc_amount_of("storage", sizes.storage);
    return bytes > 0 ? bytes : DISK_DEFAULT_BYTES;
}

bool op_sizes_differ(struct op_sizes wanted, struct op_sizes present) {
    return !cc_compute_matches(wanted.cpu, present.cpu) || !cc_compute_matches(wanted.memory, present.memory) ||
           !cc_quantity_matches(cc_text_or(wanted.storage, ""), present.storage) ||
           !cc_text_equal(wanted.mounts, present.mounts);
}

/* Returns the first argument that is positive, or else `otherwise`. */
static int64_t first_of(int64_t known, const char *quantity, const char *other, int64_t otherwise) {
    int64_t stated = cc_resource_units(quantity) > 0 ? cc_resource_units(quantity) : cc_resource_units(other);
    return known > 0 ? known : stated > 0 ? stated : otherwise;
}

static bool is_same_compute(struct cc_compute a, struct cc_compute b) {
    return cc_text_equal(a.limit, b.limit) && cc_text_equal(a.request, b.request);
}

bool op_sizes_give_same_guest(struct op_sizes from, struct op_sizes to, const struct cc_pod *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_guest_size known = pod ? cc_guest_size_of_pod(pod) : (struct cc_guest_size){0};
    struct cc_guest_size usual = cc_guest_size_default("linux");
    struct cc_built_from admitted = {.cpu = from.cpu, .memory = from.memory};

    if (pod)
        cc_built_from_pod(pod, &arena, &admitted);
    int64_t cpus = first_of(known.cpus, admitted.cpu.limit, admitted.cpu.request, usual.cpus);
    int64_t memory = first_of(known.memory_bytes, admitted.memory.request, admitted.memory.limit, usual.memory_bytes);
    bool keeps_memory = !cc_memory_exceeds(first_of(0, to.memory.request, to.memory.limit, memory), memory) &&
                        !cc_memory_exceeds(memory, first_of(0, to.memory.limit, to.memory.request, memory));

    return cc_text_equal(from.mounts, to.mounts) && op_disk_bytes(from) == op_disk_bytes(to) &&
           (keeps_memory || is_same_compute(from.memory, to.memory)) &&
           (first_of(0, to.cpu.limit, to.cpu.request, cpus) == cpus || is_same_compute(from.cpu, to.cpu));
}

static const struct {
    const char *prefix;
    size_t offset;
} FIELDS[] = {
    {"requests.cpu=", offsetof(struct op_sizes, cpu.request)},
    {"requests.memory=", offsetof(struct op_sizes, memory.request)},
    {"limits.cpu=", offsetof(struct op_sizes, cpu.limit)},
    {"limits.memory=", offsetof(struct op_sizes, memory.limit)},
    {"storage=", offsetof(struct op_sizes, storage)},
    {MOUNTS_PREFIX, offsetof(struct op_sizes, mounts)},
};

const char *op_sizes_encode(struct op_sizes sizes, struct cc_arena *arena) {
    const char *text = "";

    for (size_t i = 0; i < CC_ARRAY_LENGTH(FIELDS); i++) {
        const char *quantity = *(const char **)((char *)&sizes + FIELDS[i].offset);

        if (!cc_text_is_empty(quantity))
            text = cc_arena_printf(arena, "%s%s%s%s", text, *text ? "," : "", FIELDS[i].prefix, quantity);
    }
    return cc_text_or(text, NONE_STATED);
}

struct op_sizes op_sizes_parse(const char *text, struct cc_arena *arena) {
    struct op_sizes sizes = {{"", ""}, {"", ""}, "", ""};

    if (cc_text_is_empty(text) || strlen(text) > OP_SIZES_BYTES_MAX)
        return (struct op_sizes){0};
    const char *rest = cc_text_equal(text, NONE_STATED) ? "" : text;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(FIELDS); i++) {
        if (!cc_text_starts_with(rest, FIELDS[i].prefix))
            continue;
        rest += strlen(FIELDS[i].prefix);
        size_t length = cc_text_equal(FIELDS[i].prefix, MOUNTS_PREFIX) ? strlen(rest) : strcspn(rest, ",");

        *(const char **)((char *)&sizes + FIELDS[i].offset) = cc_arena_printf(arena, "%.*s", (int)length, rest);
        rest += length + (rest[length] == ',');
    }
    return *rest ? (struct op_sizes){0} : sizes;
}
