/* Invariant (m), checked at each change in the API server and at each command in a guest; and the garbage collector for
 * the sets of pools and claims. */
#include "pools.h"

#include <stdio.h>
#include <string.h>

#include "api/cocoonclaim.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/guest_network.h"
#include "runtime/command_calls.h"
#include "runtime/guest_calls.h"
#include "support/fake_kube_internal.h"

#define SEEDS_PER_POOL 8
#define EXTRA_SEATS 1
#define COLLECTOR_MAX_MS 10000
#define NAME_WORD 3  /* of a script that `sh -c` runs */
#define MODE_WORD 5  /* of cocoon-guest's ensure */
#define STOP_WORDS 9 /* a call without a program starts none */

const char *sim_text(const json_t *object, const char *part, const char *key) {
    return cc_text_or(cc_json_text(cc_json_member(object, part), key), "");
}

const json_t *sim_pool(const struct sim_world *world) {
    return fake_kube_get(world->api, "cocoonpools", SIM_NAMESPACE, SIM_POOL);
}

const json_t *sim_claim(const struct sim_world *world, int number) {
    char name[16];

    snprintf(name, sizeof name, "c%d", number);
    return fake_kube_get(world->api, "cocoonclaims", SIM_NAMESPACE, name);
}

static const json_t *owner_reference(const json_t *set) {
    return json_array_get(cc_json_path(set, "metadata", "ownerReferences", NULL), 0);
}

static bool is_claimed(const json_t *set) {
    return cc_text_equal(cc_json_text(owner_reference(set), "kind"), "CocoonClaim");
}

const json_t *sim_owner_of(const struct sim_world *world, const json_t *set) {
    const json_t *owner = fake_kube_get(world->api, is_claimed(set) ? "cocoonclaims" : "cocoonpools", SIM_NAMESPACE,
                                        cc_text_or(cc_json_text(owner_reference(set), "name"), ""));

    return cc_text_equal(sim_text(owner, "metadata", "uid"), cc_json_text(owner_reference(set), "uid")) ? owner : NULL;
}

static bool is_bound(const struct sim_world *world, const json_t *set) {
    return set &&
           cc_text_equal(sim_text(sim_owner_of(world, set), "status", "setUID"), sim_text(set, "metadata", "uid"));
}

bool sim_is_for_users(const struct sim_world *world, const struct sim_vm *vm) {
    return !vm->is_pooled || is_bound(world, sim_set(world, vm->set));
}

static bool expires_by(const json_t *claim, int64_t wall_ns) {
    struct cc_wall time;

    return (cc_rfc3339_parse(sim_text(claim, "status", "deadline"), &time) && time.ns <= wall_ns) ||
           (cc_rfc3339_parse(sim_text(cc_json_member(claim, "spec"), "lifecycle", "shutdownTime"), &time) &&
            time.ns <= wall_ns);
}

bool sim_claim_has_expired(const struct sim_world *world, const json_t *claim) {
    return expires_by(claim, cc_loop_now_wall(world->loop).ns);
}

static struct sim_vm *vm_of(const struct sim_world *world, const char *set) {
    struct sim_vm *vm = world->vms;

    while (vm && !cc_text_equal(vm->set, set))
        vm = vm->next;
    return vm;
}

/* --- changes of objects ------------------------------------------------------------------------------------------- */

bool sim_pools_judges(const json_t *set, const char *method, const json_t *body) {
    if (!cc_text_equal(method, "DELETE"))
        return cc_json_path(body, "metadata", "labels", CC_KEY_CLAIM_UID, NULL);
    return *sim_annotation(set, CC_KEY_POOLED) && !cc_json_path(set, "spec", "lifecycle", NULL);
}

/* A late create may bring the name of a deleted set back. */
static void note_new_set(struct sim_world *world, const char *name) {
    cc_json_set_new(world->pools->guests, name, json_pack("{s:[], s:[]}", "written", "started"));
    if (!vm_of(world, name))
        sim_ledger_add_pooled(world, name);
    vm_of(world, name)->is_forfeit = false;
}

static void check_owner(struct sim_world *world, const char *name, const json_t *before, const json_t *after) {
    json_t *guest = json_object_get(world->pools->guests, name);
    const char *first = cc_json_text(guest, "claim"), *owner = cc_json_text(owner_reference(after), "uid");

    if (cc_text_equal(sim_text(after, "status", "phase"), "Running"))
        cc_json_set_bool(guest, "hasRun", true);
    if (first && !cc_text_equal(first, owner))
        sim_violation(world, "m", "set %s serves a second claim, or returns to its pool", name);
    if (first || !is_claimed(after))
        return;
    sim_trace(world, "pool", "set %s goes to claim %s", name, cc_json_text(owner_reference(after), "name"));
    cc_json_set_text(guest, "claim", owner);
    if (before && (!cc_json_bool(guest, "hasRun") || sim_is_deleting(before)))
        sim_violation(world, "m", "set %s is handed out before it was ready, or after its deletion", name);
}

static void on_set(struct sim_world *world, const json_t *before, const json_t *after) {
    const char *name = sim_text(after ? after : before, "metadata", "name");

    if (!before)
        note_new_set(world, name);
    if (after)
        check_owner(world, name, before, after);
    if (sim_is_deleting(before) || (after && !sim_is_deleting(after)))
        return;
    struct sim_vm *vm = vm_of(world, name);

    /* Invariant (k) has given up the guest of a set that asks for its own deletion. */
    if (is_bound(world, before) && !world->pools->is_user_deleting && !vm->is_forfeit)
        sim_violation(world, "m", "set %s is deleted while its claim lives", name);
    sim_ledger_permit(world, vm, "its set was deleted");
    vm->is_forfeit = true;
}

static void check_binding(struct sim_world *world, const json_t *before, const json_t *after) {
    const char *name = sim_text(after, "metadata", "name"), *set = sim_text(after, "status", "setName");
    const char *had = sim_text(before, "status", "setUID");
    const json_t *guest = json_object_get(world->pools->guests, set);

    sim_trace(world, "pool", "claim %s has set '%s': %s, %s", name, set, sim_condition(after, "Ready", "reason"),
              sim_condition(after, "Ready", "message"));
    if (*had && !cc_text_equal(had, sim_text(after, "status", "setUID")))
        sim_violation(world, "m", "claim %s gets a second guest", name);
    if (*set && !cc_text_equal(cc_json_text(guest, "claim"), sim_text(after, "metadata", "uid")))
        sim_violation(world, "m", "set %s serves a second claim, %s, which does not own it", set, name);
    if (*set && !*had && (!sim_set(world, set) || sim_is_deleting(sim_set(world, set))))
        sim_violation(world, "m", "claim %s gets set %s, which is deleted", name, set);
    if (cc_text_equal(sim_condition(after, "Ready", "status"), "True") &&
        !cc_text_equal(sim_condition(before, "Ready", "status"), "True") &&
        !strstr(cc_text_or(cc_json_text(guest, "file"), ""), sim_annotation(after, SIM_TOKEN)))
        sim_violation(world, "m", "claim %s is Ready before its guest has its variables", name);
}

static void on_change(void *ctx, const char *plural, const json_t *before, const json_t *after) {
    struct sim_world *world = ctx;

    if (cc_text_equal(plural, "cocoonsets") && *sim_annotation(after ? after : before, CC_KEY_POOLED))
        on_set(world, before, after);
    if (!cc_text_equal(plural, "cocoonclaims"))
        return;
    if (after)
        check_binding(world, before, after);
    else if (!world->pools->is_user_deleting && /* outside scenarios the clock also jumps back */
             !(world->options->scenario ? sim_claim_has_expired(world, before) : expires_by(before, INT64_MAX)))
        sim_violation(world, "m", "claim %s is deleted before it has expired", sim_text(before, "metadata", "name"));
}

/* --- guests ------------------------------------------------------------------------------------------------------- */

static bool descends(const struct sim_world *world, uint64_t memory, const json_t *list) {
    for (size_t i = 0; i < json_array_size(list); i++)
        if (sim_memory_includes(world, memory, (uint64_t)json_integer_value(json_array_get(list, i))))
            return true;
    return false;
}

bool sim_pools_guest_has(const struct sim_world *world, const struct sim_vm *vm, const char *list) {
    return descends(world, vm->value, cc_json_path(world->pools->guests, vm->set, list, NULL));
}

static json_t *guest_of(struct sim_world *world, const char *vm_name) {
    const struct sim_vm *vm = world->pools ? sim_ledger_vm(world, vm_name) : NULL;

    return vm ? json_object_get(world->pools->guests, vm->set) : NULL;
}

void sim_pools_attach_rules(struct sim_world *world, const char *vm_name, const struct cc_pod *pod) {
    json_t *guest = guest_of(world, vm_name);

    if (guest)
        cc_json_set_bool(guest, "listAttached", *cc_pod_annotation(pod, CC_KEY_EGRESS) != '\0');
}

void sim_pools_install_rules(struct sim_world *world, const char *vm_name) {
    json_t *guest = guest_of(world, vm_name);

    if (guest)
        cc_json_set_bool(guest, "listInstalled", cc_json_bool(guest, "listAttached"));
}

static void check_file(struct sim_world *world, const struct sim_vm *vm, json_t *guest, const char *file) {
    const char *earlier = cc_json_text(guest, "file");

    if (!cc_json_text(guest, "claim") || (earlier && !cc_text_equal(earlier, file)))
        sim_violation(world, "m", "vm %s gets the variables of a claim that is not its own", vm->name);
    if (cc_json_path(sim_owner_of(world, sim_set(world, vm->set)), "spec", "egress", NULL) &&
        !cc_json_bool(guest, "listInstalled"))
        sim_violation(world, "m", "vm %s gets its claim's variables before its domain list", vm->name);
    cc_json_set_text(guest, "file", file);
}

static void check_start(struct sim_world *world, const struct sim_vm *vm, const json_t *guest) {
    const json_t *set = sim_set(world, vm->set);

    if (cc_text_equal(sim_annotation(set, CC_KEY_POOLED), CC_POOLED_ON_CLAIM) &&
        (!is_claimed(set) || (*sim_annotation(sim_owner_of(world, set), SIM_TOKEN) && !cc_json_text(guest, "file"))))
        sim_violation(world, "m", "the command of vm %s starts before its claim's variables are there", vm->name);
}

/* A plain guest gets verbs of cocoon-guest, and any other gets scripts. */
static bool is_call(const char *const *argv, size_t argc, const char *verb, const char *script) {
    if (argc > 1 && cc_text_equal(argv[0], VK_GUEST_PROGRAM))
        return cc_text_equal(argv[1], verb);
    return argc > NAME_WORD && cc_text_equal(argv[NAME_WORD], script);
}

static bool starts_command(const char *const *argv, size_t argc) {
    return is_call(argv, argc, "ensure", "cocoon-command") &&
           (cc_text_equal(argv[0], VK_GUEST_PROGRAM) ? !cc_text_equal(argv[MODE_WORD], "none") : argc != STOP_WORDS);
}

int sim_pools_exec(const struct sim_daemon *node, const char *vm_name, const char *const *argv, size_t argc) {
    struct sim_world *world = node->world;
    const struct sim_vm *vm = world->pools ? sim_ledger_vm(world, vm_name) : NULL;

    if (!vm || !vm->is_pooled)
        return 0;
    json_t *guest = json_object_get(world->pools->guests, vm->set);
    uint64_t memory = fake_host_vm_memory(world->hosts[node->index], vm_name);

    if (is_call(argv, argc, "env-write", "cocoon-env-write")) {
        check_file(world, vm, guest, fake_host_exec_input(world->hosts[node->index]));
        cc_json_append_new(json_object_get(guest, "written"), json_integer((json_int_t)memory));
    }
    if (!starts_command(argv, argc))
        return 0;
    if (descends(world, memory, json_object_get(guest, "started")))
        return VK_COMMAND_RUNNING;
    check_start(world, vm, guest);
    cc_json_append_new(json_object_get(guest, "started"), json_integer((json_int_t)memory));
    return VK_COMMAND_STARTED;
}

/* --- the world ---------------------------------------------------------------------------------------------------- */

/* A delete that it has decided on arrives later, whoever owns the set by then. */
void sim_pools_collect_garbage(struct sim_world *world) {
    int64_t now_ms = sim_clock_ms(&world->clock);

    for (const struct sim_vm *vm = world->pools ? world->vms : NULL; vm; vm = vm->next) {
        const json_t *set = vm->is_pooled ? sim_set(world, vm->set) : NULL;

        if (!set || sim_is_deleting(set))
            continue;
        json_t *guest = json_object_get(world->pools->guests, vm->set);

        if (!cc_json_member(guest, "collectAt") && !sim_owner_of(world, set))
            cc_json_set_int(guest, "collectAt",
                            now_ms + sim_random_between(&world->pools->random,
                                                        world->options->scenario ? COLLECTOR_MAX_MS : 0,
                                                        COLLECTOR_MAX_MS));
        if (cc_json_int(guest, "collectAt", INT64_MAX) > now_ms)
            continue;
        sim_trace(world, "cluster", "the owner of set %s was gone", vm->set);
        sim_user_delete_set(world, vm->set);
    }
}

void sim_pools_build(struct sim_world *world) {
    const struct sim_scenario *scenario = world->options->scenario;
    struct sim_random random;

    sim_random_init(&random, world->options->seed, "pools");
    bool is_drawn = sim_random_below(&random, SEEDS_PER_POOL) == 0 || world->options->has_pool;

    if (scenario ? !cc_text_starts_with(scenario->name, "pool-") : !is_drawn)
        return;
    world->pools = CC_NEW(struct sim_pools);
    *world->pools = (struct sim_pools){.random = random, .guests = json_object()};
    world->extra_seats = EXTRA_SEATS;
    world->api->on_change = on_change;
    world->api->change_ctx = world;
}

void sim_pools_free(struct sim_world *world) {
    if (world->pools)
        json_decref(world->pools->guests);
    free(world->pools);
}
