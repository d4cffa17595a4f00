#include "tenants.h"

#include <stdio.h>
#include <string.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "lost_hosts.h"
#include "meta/deferred_check.h"
#include "meta/keys.h"
#include "meta/vm_name.h"
#include "pools.h"
#include "scenarios.h"
#include "support/fake_kube_internal.h"
#include "support/node/fake_host_internal.h"

#define NAMESPACE "team"
#define API "/apis/cocoonset.cocoonstack.io/v1/namespaces/" NAMESPACE
#define ONE_RUN_IN 4
#define TENANTS_MAX 64
#define PATIENCE_MS 40000
#define PACK_BYTES_MAX ((size_t)64 * 1024)

static const char *const PODS[] = {"t-0", "u-0"}; /* of the source, and of its fork */

struct sim_tenants {
    struct sim_random random;
    uint64_t first[TENANTS_MAX]; /* the memory from which all guests of each tenant descend */
    size_t count;
    bool is_impatient; /* the administrator removes the finalizers, so the operator leaves the bases behind */
    uint64_t tags_seen;
};

static const json_t *get(const struct sim_world *world, const char *plural, const char *name) {
    return fake_kube_get(world->api, plural, NAMESPACE, name);
}

static const json_t *namespace_of(const struct sim_world *world) {
    return fake_kube_get(world->api, "namespaces", "", NAMESPACE);
}

static void put_namespace(struct sim_world *world, const char *name) {
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}}", "apiVersion", "v1", "kind", "Namespace", "metadata", "name", name);

    fake_kube_put(world->api, object);
}

void sim_tenants_build(struct sim_world *world) {
    const struct sim_scenario *scenario = world->options->scenario;
    struct sim_random random;

    sim_random_init(&random, world->options->seed, "tenants");
    if (scenario ? !cc_text_starts_with(scenario->name, "tenant-")
                 : !world->has_registry || sim_random_below(&random, ONE_RUN_IN) != 0)
        return;
    world->tenants = CC_NEW(struct sim_tenants);
    world->tenants->random = random;
    put_namespace(world, SIM_NAMESPACE);
}

/* --- the invariant ------------------------------------------------------------------------------------------------ */

/* Counts from 1; 0 = the memory is no tenant's. */
static size_t tenant_of(const struct sim_world *world, uint64_t memory) {
    size_t number = world->tenants->count;

    while (number > 0 && !sim_memory_includes(world, memory, world->tenants->first[number - 1]))
        number--;
    return number;
}

/* Returns 0 for a blob that is no pack, is encrypted, or has no page of memory. */
static uint64_t memory_in(const struct sim_world *world, const char *repository, const json_t *layer) {
    char *pages cc_cleanup(cc_free_p) = cc_xcalloc(1, PACK_BYTES_MAX + 1);
    size_t bytes = 0;
    const char *blob = cc_memory_registry_blob(world->store, repository, cc_json_text(layer, "digest"), &bytes);
    size_t count = blob ? ZSTD_decompress(pages, PACK_BYTES_MAX, blob, bytes) : 0;
    const char *at = ZSTD_isError(count) ? NULL : memmem(pages, count, "memory=", strlen("memory="));

    return at ? strtoull(at + strlen("memory="), NULL, 10) : 0;
}

static void check_tag(struct sim_world *world, const char *repository, const char *tag) {
    const char *digest = cc_memory_registry_tag(world->store, repository, tag);
    json_t *manifest cc_cleanup(cc_json_decref_p) =
        json_loads(cc_memory_registry_manifest(world->store, repository, digest, NULL), 0, NULL);
    size_t owner = tenant_of(world, sim_ledger_value_at(world, repository, tag)), i;
    json_t *layer;

    json_array_foreach (cc_json_member(manifest, "layers"), i, layer) {
        size_t other = tenant_of(world, memory_in(world, repository, layer));

        if (owner > 0 && other > 0 && other != owner)
            sim_violation(world, "t", "%s:%s of tenant %zu lists a pack of tenant %zu", repository, tag, owner, other);
    }
}

/* A VM that has no pod of the present tenant is left over from an earlier one. sim_host_lose removes only the VMs
 * of the ledger. */
static void follow_guest(struct sim_world *world, const char *pod_name, const char *vm_name) {
    const struct sim_tenants *tenants = world->tenants;
    const json_t *pod = get(world, "pods", pod_name);

    for (size_t i = 0; i < world->node_count; i++) {
        if (world->nodes[i].is_lost && fake_host_has_vm(world->hosts[i], vm_name))
            fake_host_lose_vm(world->hosts[i], vm_name, false);
        struct fake_vm *vm = fake_vm_find(world->hosts[i], vm_name);

        if (!vm || !vk_vm_is_running(vm->record) || !cc_text_equal(sim_annotation(pod, CC_KEY_VM_ID), vm->record->id))
            continue;
        size_t owner = tenant_of(world, vm->memory);

        if (owner == 0)
            vm->memory = sim_memory_after(world, tenants->first[tenants->count - 1]);
        else if (owner != tenants->count)
            sim_violation(world, "t", "pod %s of tenant %zu has a guest of tenant %zu", pod_name, tenants->count,
                          owner);
    }
}

/* --- the cluster -------------------------------------------------------------------------------------------------- */

static bool user_sends(struct sim_world *world, const char *method, const char *path, const char *single_quoted) {
    json_t *body cc_cleanup(cc_json_decref_p) = single_quoted ? sim_json(single_quoted) : NULL;

    world->user_errs = false;
    return sim_user_send(world, method, path, cc_text_equal(method, "PATCH") ? "application/merge-patch+json" : NULL,
                         body);
}

/* Returns whether the namespace had no object of that kind. */
static bool delete_all(struct sim_world *world, const char *api, const char *plural) {
    json_t *objects cc_cleanup(cc_json_decref_p) = json_array(), *object;
    size_t i;

    for (i = 0; i < world->api->object_count; i++)
        if (cc_text_equal(world->api->objects[i]->namespace, NAMESPACE) &&
            cc_text_equal(world->api->objects[i]->resource->plural, plural))
            json_array_append(objects, world->api->objects[i]->json);
    json_array_foreach (objects, i, object) {
        char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s/%s", api, plural, sim_text(object, "metadata", "name"));

        if (world->tenants->is_impatient && cc_json_path(object, "metadata", "finalizers", NULL))
            user_sends(world, "PATCH", path, "{'metadata':{'finalizers':null}}");
        if (!sim_is_deleting(object))
            fake_kube_request(world->api, "DELETE", path, NULL, NULL, NULL);
    }
    return json_array_size(objects) == 0;
}

void sim_tenants_tick(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (!world->tenants)
        return;
    uint64_t changes = cc_memory_registry_tag_changes(world->store);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(PODS); i++) {
        const char *vm_name = cc_vm_name(NAMESPACE, PODS[i], &arena);
        const char *node = sim_text(get(world, "pods", PODS[i]), "spec", "nodeName");
        struct cc_strlist tags = {0};

        follow_guest(world, PODS[i], vm_name);
        if (changes != world->tenants->tags_seen)
            cc_memory_registry_tags(world->store, vm_name, &arena, &tags);
        for (size_t k = 0; k < tags.count; k++)
            check_tag(world, vm_name, tags.items[k]);
        if (*node && !fake_kube_get(world->api, "nodes", "", node))
            fake_kube_drop(world->api, "pods", NAMESPACE, PODS[i]);
    }
    world->tenants->tags_seen = changes;
    if (sim_is_deleting(namespace_of(world)) &&
        (delete_all(world, API, "cocoonsets") + delete_all(world, API, "cocoonsnapshots") +
         delete_all(world, "/api/v1/namespaces/" NAMESPACE, "pods")) == 3)
        fake_kube_drop(world->api, "namespaces", "", NAMESPACE);
}

void sim_tenants_repositories(struct cc_arena *arena, struct cc_strlist *out) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(PODS); i++)
        cc_strlist_add(out, arena, cc_vm_name(NAMESPACE, PODS[i], arena));
}

bool sim_tenants_rest(const struct sim_world *world, char *buffer, size_t bytes) {
    if (!world->tenants || !sim_is_deleting(namespace_of(world)))
        return true;
    snprintf(buffer, bytes, "namespace " NAMESPACE " is being deleted");
    return false;
}

/* --- the tenants -------------------------------------------------------------------------------------------------- */

static bool goes_on(const struct sim_world *world) {
    return !world->is_failed && (world->faults_on || world->options->scenario);
}

static void move_in(struct sim_world *world) {
    sim_trace(world, "user", "namespace " NAMESPACE " is created for tenant %zu", world->tenants->count + 1);
    world->tenants->first[world->tenants->count++] = sim_memory_after(world, 0);
    put_namespace(world, NAMESPACE);
}

/* Both daemons miss it, since either would delete the bases. The administrator removes the VMs by hand. */
static void force_pods_away(struct sim_world *world) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    sim_daemon_kill(&world->operators[0], "to miss the deletion of a namespace");
    for (size_t i = 0; i < CC_ARRAY_LENGTH(PODS); i++) {
        const char *vm_name = cc_vm_name(NAMESPACE, PODS[i], &arena);

        for (size_t host = 0; host < world->node_count; host++) {
            if (!fake_host_has_vm(world->hosts[host], vm_name))
                continue;
            sim_daemon_kill(&world->nodes[host], "to miss the deletion of a namespace");
            fake_host_lose_vm(world->hosts[host], vm_name, false);
        }
        fake_kube_drop(world->api, "pods", NAMESPACE, PODS[i]);
    }
}

CC_YIELDS static void move_out(struct sim_world *world, bool is_impatient) {
    json_t *copy cc_cleanup(cc_json_decref_p) = json_deep_copy(namespace_of(world));

    sim_trace(world, "user", "namespace " NAMESPACE " is deleted");
    world->tenants->is_impatient = is_impatient;
    if (is_impatient)
        force_pods_away(world);
    cc_json_set_text(json_object_get(copy, "metadata"), "deletionTimestamp", "2026-01-01T00:00:00Z");
    fake_kube_put(world->api, copy);
    while (namespace_of(world) && goes_on(world))
        sim_sleep(world, 1000);
}

CC_YIELDS static void await_phase(struct sim_world *world, const char *set, const char *phase) {
    for (int64_t ms = 0; ms < PATIENCE_MS && goes_on(world); ms += 1000) {
        sim_sleep(world, 1000);
        if (cc_text_equal(sim_text(get(world, "cocoonsets", set), "status", "phase"), phase))
            break;
    }
    sim_sleep(world, 1000);
}

CC_YIELDS static void create_set(struct sim_world *world, const char *name, const char *more) {
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'%s','namespace':'" NAMESPACE
        "'},'spec':{%s'nodePool':'default','hibernatePolicy':'retain','agent':{'replicas':0,'image':'" STORY_IMAGE
        "','mode':'run','os':'linux','backend':'cloud-hypervisor','resources':{'requests':{'cpu':'1'}}}}}",
        name, more);

    if (user_sends(world, "POST", API "/cocoonsets", text))
        await_phase(world, name, "Running");
}

/* Leaves the guest running, with a base. */
CC_YIELDS static void pause_once(struct sim_world *world, const char *set) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf(API "/cocoonsets/%s", set);

    if (user_sends(world, "PATCH", path, "{'spec':{'suspend':true}}"))
        await_phase(world, set, "Suspended");
    if (user_sends(world, "PATCH", path, "{'spec':{'suspend':false}}"))
        await_phase(world, set, "Running");
}

/* The fork's first push looks for the base of its source. */
CC_YIELDS static void fork_and_pause(struct sim_world *world) {
    user_sends(world, "POST", API "/cocoonsnapshots",
               "{'apiVersion':'cocoonset.cocoonstack.io/"
               "v1','kind':'CocoonSnapshot','metadata':{'name':'f','namespace':'" NAMESPACE
               "','annotations':{'" CC_KEY_FOR_FORK "':'true'}},'spec':{'source':{'kind':'Pod','name':'t-0'},"
               "'allowLocalCapture':true}}");
    sim_sleep(world, 2000);
    create_set(world, "u", "'snapshotPolicy':'until-deleted','fromSnapshot':'f',");
    sim_tenants_tick(world);
    pause_once(world, "u");
}

void sim_tenants_run(void *arg) {
    struct sim_world *world = arg;
    struct sim_random *draw = &world->tenants->random;

    while (world->faults_on && world->tenants->count < TENANTS_MAX) {
        world->result->tally.faults[SIM_NEW_TENANT][world->tenants->count > 0]++;
        move_in(world);
        create_set(world, "t", sim_random_below(draw, 2) ? "'snapshotPolicy':'always'," : "'snapshotPolicy':'never',");
        if (sim_random_below(draw, 2) == 0)
            pause_once(world, "t");
        if (sim_random_below(draw, 2) == 0)
            fork_and_pause(world);
        move_out(world, sim_random_below(draw, 2) == 0);
    }
}

CC_YIELDS static void story_left_base(struct sim_world *world) {
    move_in(world);
    create_set(world, "t", "'snapshotPolicy':'always',");
    pause_once(world, "t");
    move_out(world, true);
    move_in(world);
    create_set(world, "t", "'snapshotPolicy':'always',");
    fork_and_pause(world);
    move_out(world, false);
    story_settle(world);
}

/* A host returns and saves its old VM while no operator runs, and the namespace is deleted before one does. */
CC_YIELDS static void story_left_old_vm(struct sim_world *world) {
    struct sim_daemon *node = &world->nodes[0];

    sim_sleep(world, PATIENCE_MS);
    sim_user_cordon(world, world->nodes[1].name, true);
    move_in(world);
    create_set(world, "t", "'snapshotPolicy':'never',");
    sim_user_cordon(world, world->nodes[1].name, false);
    node->is_cut_off = true;
    sim_user_delete_node(world, node->name);
    sim_sleep(world, 5 * PATIENCE_MS);
    world->operators[0].restart_ms = 5 * PATIENCE_MS;
    sim_daemon_kill(&world->operators[0], "for a while");
    node->is_cut_off = false;
    sim_sleep(world, 4 * PATIENCE_MS);
    move_out(world, false);
    story_settle(world);
}

SIM_SCENARIOS = {
    {"tenant-left-old-vm", "a namespace is deleted before its old VM has a CocoonSnapshot", 2, story_left_old_vm},
    {"tenant-left-base", "a tenant forks a guest whose name has an earlier tenant's base", 1, story_left_base}};
