#include "mounts.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "oci/reference.h"
#include "runtime/image_name.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define CHANGE_MEAN_MS 20000
#define ONE_MOUNT "[{'image':'" SIM_DATA "','mountPath':'/data'}]"
#define TWO_MOUNTS                                                                                                     \
    "[{'image':'" SIM_DATA "','mountPath':'/a','subPath':'x'},{'image':'" SIM_DATA ":2','mountPath':'/b'}]"

struct sim_mounts {
    struct sim_random random;
    int builds;
    json_t *launches; /* by the id of each VM: the memory that it came up with, or null once it has worked */
    json_t *states;   /* {memory, mounts, is_exact}. Unless it is exact, a state also covers the work that follows it */
};

/* --- invariant (v) ------------------------------------------------------------------------------------------------ */

static const char *mounts_of(const struct fake_vm *vm) {
    return cc_text_or(vm->record->mounts, "[]");
}

static void record(struct sim_mounts *mounts, const struct fake_vm *vm, bool is_exact) {
    cc_json_append_new(mounts->states, json_pack("{s:I, s:s, s:b}", "memory", (json_int_t)vm->memory, "mounts",
                                                 mounts_of(vm), "is_exact", is_exact));
}

static void observe(struct sim_world *world, size_t host, const struct fake_vm *vm) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *launch = json_object_get(world->mounts->launches, vm->record->id);
    struct cc_mounts list = {0};

    if (json_is_integer(launch) && vm->memory > 0 && vm->memory != (uint64_t)json_integer_value(launch)) {
        record(world->mounts, vm, false);
        cc_json_set_new(world->mounts->launches, vm->record->id, json_null());
    }
    cc_ignore(cc_mounts_parse(vm->record->mounts, &arena, &list, NULL), "its host has checked it");
    for (size_t i = 0; i < list.count; i++)
        if (!fake_host_has_image(world->hosts[host], list.items[i].prepared))
            sim_violation(world, "v", "node-%zu has removed the data of %s", host, vm->record->name);
}

void sim_mounts_observe(struct sim_world *world) {
    for (size_t i = 0; world->mounts && i < world->node_count; i++)
        for (const struct fake_vm *vm = world->hosts[i]->vms; vm; vm = vm->next)
            observe(world, i, vm);
}

/* Returns the mounts of the guest that had this memory. A boot that applied an edit begins with the memory of the guest
 * before it, so a snapshot of that memory may also have `found`. */
static const char *mounts_with(const struct sim_world *world, uint64_t memory, const char *found) {
    const char *mounts = "[]";
    uint64_t nearest = 0;

    for (size_t i = 0; i < json_array_size(world->mounts->states); i++) {
        const json_t *state = json_array_get(world->mounts->states, i);
        uint64_t earlier = (uint64_t)cc_json_int(state, "memory", 0);
        bool is_exact = cc_json_bool(state, "is_exact");

        if (is_exact && earlier == memory && cc_text_equal(cc_json_text(state, "mounts"), found))
            return found;
        if (!is_exact && earlier > nearest && sim_memory_includes(world, memory, earlier)) {
            nearest = earlier;
            mounts = cc_json_text(state, "mounts");
        }
    }
    return mounts;
}

static bool keeps_data(const char *before, const char *after, struct cc_arena *arena) {
    struct cc_mounts old, new;

    if (cc_mounts_parse(before, arena, &old, NULL) != 0 || cc_mounts_parse(after, arena, &new, NULL) != 0)
        return false;
    for (size_t i = 0; i < old.count; i++)
        for (size_t k = 0; k < new.count; k++)
            if (cc_text_equal(old.items[i].image, new.items[k].image) &&
                !cc_text_equal(old.items[i].prepared, new.items[k].prepared))
                return false;
    return true;
}

static bool is_as_asked(const struct fake_vm *vm, const char *asked, struct cc_arena *arena) {
    return cc_text_equal(cc_mounts_canonical(mounts_of(vm), arena), cc_mounts_canonical(asked, arena));
}

void sim_mounts_check_launch(struct sim_daemon *node, const char *vm_name) {
    struct sim_world *world = node->world;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct fake_vm *vm = fake_vm_find(world->hosts[node->index], vm_name);
    const struct sim_vm *known = sim_ledger_vm(world, vm_name);

    if (!world->mounts || !vm || !known || !vk_vm_is_running(vm->record) ||
        json_object_get(world->mounts->launches, vm->record->id))
        return;
    const json_t *pod = sim_pod(world, known->pod);
    const char *edit = vm->has_booted_disk ? sim_annotation(pod, CC_KEY_BOOT_MOUNTS) : "";
    const char *before = mounts_with(world, vm->booted_memory, mounts_of(vm));

    cc_json_set_int(world->mounts->launches, vm->record->id, (int64_t)vm->booted_memory);
    if (vm->booted_memory == 0) {
        if (pod && cc_text_equal(sim_annotation(pod, CC_KEY_VM_NAME), vm_name) &&
            !is_as_asked(vm, sim_annotation(pod, CC_KEY_MOUNTS), &arena))
            sim_violation(world, "v", "%s boots %s with the mounts %s", node->name, vm_name, mounts_of(vm));
    } else if (*edit) {
        if (!is_as_asked(vm, edit, &arena) || !keeps_data(before, mounts_of(vm), &arena))
            sim_violation(world, "v", "%s edits the mounts of %s from %s to %s", node->name, vm_name, before,
                          mounts_of(vm));
        record(world->mounts, vm, true);
    } else if (!cc_text_equal(before, mounts_of(vm))) {
        sim_violation(world, "v", "%s had the mounts %s, and %s gives it %s", vm_name, before, node->name,
                      mounts_of(vm));
    }
}

void sim_mounts_check_manifest(struct sim_daemon *node, const char *vm_name, const char *tag, const char *text) {
    struct sim_world *world = node->world;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct fake_vm *vm = fake_vm_find(world->hosts[node->index], vm_name);
    struct cc_mounts list;
    struct vk_prepared image;

    /* Another tag may get an earlier capture, from before an edit. */
    if (!world->mounts || !vm || !cc_text_equal(tag, CC_TAG_HIBERNATE) ||
        cc_mounts_parse(vm->record->mounts, &arena, &list, NULL) != 0)
        return;
    for (size_t i = 0; i < list.count; i++)
        if (!strstr(text, list.items[i].prepared) || !vk_prepared_parse(list.items[i].prepared, &image) ||
            !cc_memory_registry_blob(world->store, VK_PREPARED_REPOSITORY, image.digest, NULL))
            sim_violation(world, "v", "%s stores %s, and the registry does not keep the data of its mount %s",
                          node->name, vm_name, list.items[i].mount_path);
}

/* --- authors and users -------------------------------------------------------------------------------------------- */

void sim_mounts_publish(struct sim_world *world) {
    static const char *const tags[] = {CC_TAG_LATEST, "2"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(tags); i++) {
        char *content cc_cleanup(cc_free_p) = cc_xasprintf("data %d", ++world->mounts->builds);

        fake_image_push(world->image_source, SIM_DATA, tags[i], CC_MERGE_PLAIN, content);
    }
}

void sim_mounts_begin(struct sim_world *world) {
    struct sim_mounts *mounts = world->mounts = CC_NEW(struct sim_mounts);

    mounts->launches = json_object();
    mounts->states = json_array();
    sim_random_init(&mounts->random, world->options->seed, "mounts");
    for (size_t i = 0; i < world->node_count; i++)
        world->hosts[i]->platform = SIM_MOUNTS_IMAGES;
    sim_mounts_publish(world);
}

void sim_mounts_free(struct sim_world *world) {
    if (!world->mounts)
        return;
    json_decref(world->mounts->launches);
    json_decref(world->mounts->states);
    free(world->mounts);
}

const char *sim_mounts_of_new_set(struct sim_world *world) {
    static const char *const fields[] = {"", ",'mounts':" ONE_MOUNT, ",'mounts':" ONE_MOUNT, ",'mounts':" TWO_MOUNTS};

    if (!world->mounts)
        return "";
    return fields[world->options->scenario ? 1 : sim_random_below(&world->mounts->random, CC_ARRAY_LENGTH(fields))];
}

bool sim_user_edit_mounts(struct sim_world *world, const char *set, const char *mounts) {
    char *patch cc_cleanup(cc_free_p) = cc_xasprintf("{'spec':{'agent':{'mounts':%s}}}", mounts);

    return sim_user_patch_set(world, set, patch);
}

static void edit_any(struct sim_world *world, struct sim_random *draw) {
    static const char *const lists[] = {"null", ONE_MOUNT, TWO_MOUNTS};
    const struct sim_vm *chosen = NULL;
    size_t seen = 0;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *agent = cc_json_path(sim_set(world, vm->set), "spec", "agent", NULL);

        if (cc_text_ends_with(vm->pod, "-0") && !vm->is_pooled && cc_text_equal(cc_json_text(agent, "mode"), "run") &&
            cc_text_equal(cc_json_text(agent, "os"), "linux") && sim_random_below(draw, ++seen) == 0)
            chosen = vm;
    }
    if (chosen)
        sim_user_edit_mounts(world, chosen->set, lists[sim_random_below(draw, CC_ARRAY_LENGTH(lists))]);
}

static bool is_mounted(const struct sim_world *world, const char *name) {
    for (size_t i = 0; i < world->node_count; i++)
        for (const struct fake_vm *vm = world->hosts[i]->vms; vm; vm = vm->next)
            if (strstr(mounts_of(vm), name))
                return true;
    return false;
}

/* Without a call of the runtime, which could yield or be made to fail. */
static void remove_image(struct fake_host *host, const char *name) {
    struct fake_image **link = &host->images;

    while (*link && !cc_text_equal((*link)->name, name))
        link = &(*link)->next;
    struct fake_image *image = *link;

    if (image)
        *link = image->next;
    free(image);
}

struct cc_strlist sim_mounts_lose_data(struct sim_world *world, bool is_total, struct cc_arena *arena) {
    struct cc_strlist tags = {0}, blobs = {0};

    cc_memory_registry_tags(world->store, VK_PREPARED_REPOSITORY, arena, &tags);
    for (size_t i = 0; i < tags.count; i++) {
        const char *name = cc_arena_printf(arena, VK_PREPARED_REPOSITORY ":%s", tags.items[i]);
        struct vk_prepared image;

        if (!vk_prepared_parse(name, &image) || !image.is_data || (is_total && is_mounted(world, name)))
            continue;
        const char *blob = cc_memory_registry_blob(world->store, VK_PREPARED_REPOSITORY, image.digest, NULL);

        if (!blob)
            continue;
        sim_trace(world, "registry", "%s is lost", name);
        cc_strlist_add(&blobs, arena, cc_arena_strdup(arena, blob));
        cc_memory_registry_drop_tag(world->store, VK_PREPARED_REPOSITORY, tags.items[i]);
        cc_memory_registry_drop_blob(world->store, VK_PREPARED_REPOSITORY, image.digest);
        for (size_t host = 0; is_total && host < world->node_count; host++)
            remove_image(world->hosts[host], name);
    }
    return blobs;
}

/* With their tags, since the registry may collect its garbage. */
void sim_mounts_restore_data(struct sim_world *world, const struct cc_strlist *backup) {
    for (size_t i = 0; i < backup->count; i++) {
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        struct vk_prepared image = {.is_data = true};
        size_t bytes = strlen(backup->items[i]);

        cc_digest_of(backup->items[i], bytes, image.digest);
        cc_memory_registry_put_blob(world->store, VK_PREPARED_REPOSITORY, backup->items[i], bytes);
        cc_memory_registry_put_tag(
            world->store, VK_PREPARED_REPOSITORY, vk_prepared_tag(&image, &arena),
            cc_arena_printf(&arena, "{\"schemaVersion\":2,\"config\":{\"digest\":\"%s\",\"size\":%zu},\"layers\":[]}",
                            image.digest, bytes));
    }
}

void sim_mounts_run(void *arg) {
    struct sim_world *world = arg;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist backup = {0};
    struct sim_random draw, losses;

    sim_random_init(&draw, world->options->seed, "authors of data");
    sim_random_init(&losses, world->options->seed, "losses of data");
    if (!world->image_source || world->guests.on_firecracker || sim_random_below(&draw, 3) == 0)
        return;
    sim_mounts_begin(world);
    while (cc_sleep_ms(sim_random_between(&draw, 1, 2 * (int64_t)CHANGE_MEAN_MS), NULL) == 0 && world->faults_on) {
        sim_mounts_publish(world);
        if (sim_random_below(&draw, 2) == 0)
            edit_any(world, &draw);
        sim_mounts_restore_data(world, &backup);
        backup = sim_random_below(&losses, 3) == 0 ? sim_mounts_lose_data(world, true, &arena) : (struct cc_strlist){0};
    }
    sim_mounts_restore_data(world, &backup);
}
