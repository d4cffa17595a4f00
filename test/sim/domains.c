#include "domains.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/guest_network.h"
#include "pools.h"

#define SEEDS_PER_RUN 3
#define ACTION_MEAN_MS 8000
#define BURST_MS 1500
#define MISTAKE_ONE_IN 8

struct guest {
    char *vm;
    unsigned holds;
    const struct cc_pod *given; /* as given to the agent's present process; NULL = none yet */
    const struct cc_pod *installed;
    bool is_reported; /* this process has installed it */
    struct guest *next;
};

struct firewall {
    vk_enforcement_fn on_change;
    void *ctx;
    struct guest *guests;
};

struct sim_domains {
    struct sim_random random;
    struct firewall firewalls[SIM_NODES_MAX];
    json_t *promised; /* by a set's UID: the spec.egress that was confirmed, until its next edit; null = no list */
};

void sim_domains_build(struct sim_world *world) {
    const struct sim_scenario *scenario = world->options->scenario;
    struct sim_random random;

    sim_random_init(&random, world->options->seed, "domains");
    if (scenario ? !cc_text_contains(scenario->name, "domain") : sim_random_below(&random, SEEDS_PER_RUN) != 0)
        return;
    world->domains = CC_NEW(struct sim_domains);
    *world->domains = (struct sim_domains){.random = random, .promised = json_object()};
}

static void guest_free(struct guest *guest) {
    cc_pod_unref(guest->given);
    cc_pod_unref(guest->installed);
    free(guest->vm);
    free(guest);
}

void sim_domains_free(struct sim_world *world) {
    if (!world->domains)
        return;
    for (size_t i = 0; i < world->node_count; i++) {
        for (struct guest *guest = world->domains->firewalls[i].guests, *next; guest; guest = next) {
            next = guest->next;
            guest_free(guest);
        }
    }
    json_decref(world->domains->promised);
    free(world->domains);
}

/* --- the firewall ------------------------------------------------------------------------------------------------- */

static struct firewall *firewall_of(const struct sim_daemon *node) {
    return node->world->domains ? &node->world->domains->firewalls[node->index] : NULL;
}

static struct guest *find(const struct firewall *firewall, const char *vm) {
    struct guest *guest = firewall ? firewall->guests : NULL;

    while (guest && !cc_text_equal(guest->vm, vm))
        guest = guest->next;
    return guest;
}

static bool asks_the_same(const struct cc_pod *a, const struct cc_pod *b) {
    return a && cc_text_equal(a->base.meta.uid, b->base.meta.uid) &&
           cc_text_equal(cc_pod_annotation(a, CC_KEY_EGRESS_GENERATION),
                         cc_pod_annotation(b, CC_KEY_EGRESS_GENERATION));
}

static void notify(const struct firewall *firewall, const struct cc_pod *pod) {
    if (firewall->on_change && pod && *cc_pod_annotation(pod, CC_KEY_EGRESS_GENERATION))
        firewall->on_change(firewall->ctx, pod);
}

static void install(const struct firewall *firewall, struct guest *guest) {
    bool is_news = !guest->is_reported || !asks_the_same(guest->installed, guest->given);

    cc_pod_unref(guest->installed);
    guest->installed = cc_pod_ref(guest->given);
    guest->is_reported = true;
    if (is_news)
        notify(firewall, guest->given);
}

void sim_domains_listen(struct sim_daemon *node, vk_enforcement_fn on_change, void *ctx) {
    struct firewall *firewall = firewall_of(node);

    if (!firewall)
        return;
    firewall->on_change = on_change;
    firewall->ctx = ctx;
    for (struct guest *guest = firewall->guests; guest && !on_change; guest = guest->next) {
        cc_pod_unref(cc_take(guest->given));
        guest->holds = 0;
        guest->is_reported = false;
    }
}

void sim_domains_hold(struct sim_daemon *node, const char *vm, const struct cc_pod *pod, enum sim_hold hold) {
    struct firewall *firewall = firewall_of(node);
    struct guest *guest = find(firewall, vm);

    if (!firewall || !pod || node->is_dead)
        return;
    if (!guest) {
        guest = CC_NEW(struct guest);
        *guest = (struct guest){.vm = cc_xstrdup(vm), .next = firewall->guests};
        firewall->guests = guest;
    }
    const struct cc_pod *before = guest->given;

    guest->given = cc_pod_ref(pod);
    cc_pod_unref(before);
    guest->holds |= hold;
    if (hold == SIM_HOLD_LAUNCH)
        install(firewall, guest);
}

void sim_domains_release(struct sim_daemon *node, const char *vm, enum sim_hold hold) {
    struct guest *guest = find(firewall_of(node), vm);

    if (guest)
        guest->holds &= ~(unsigned)hold;
}

enum vk_enforcement_state sim_domains_confirmation(const struct sim_daemon *node, const char *vm,
                                                   const struct cc_pod *pod) {
    const struct firewall *firewall = firewall_of(node);
    const struct guest *guest = find(firewall, vm);

    return firewall && firewall->on_change && (!guest || (guest->is_reported && asks_the_same(guest->installed, pod)))
               ? VK_ENFORCEMENT_ON
               : VK_ENFORCEMENT_UNKNOWN;
}

static bool is_running(const struct sim_daemon *node, const char *vm) {
    return cc_text_equal(fake_host_vm_state(node->world->hosts[node->index], vm), "running");
}

static void update(const struct sim_daemon *node) {
    struct firewall *firewall = firewall_of(node);

    for (struct guest **at = &firewall->guests; *at;) {
        struct guest *guest = *at;

        if (guest->holds == 0 && !is_running(node, guest->vm)) {
            *at = guest->next;
            notify(firewall, guest->given ? guest->given : guest->installed);
            guest_free(guest);
            continue;
        }
        if (guest->given)
            install(firewall, guest);
        at = &guest->next;
    }
}

/* --- the invariant ------------------------------------------------------------------------------------------------ */

static const json_t *confirmation_of(const json_t *set) {
    const json_t *condition =
        sim_find_by(cc_json_path(set, "status", "conditions", NULL), "type", CC_SET_CONDITION_EGRESS_CONFIRMED);
    int64_t generation = cc_json_int(cc_json_member(set, "metadata"), "generation", 0);

    return cc_json_int(condition, "observedGeneration", -1) == generation ? condition : NULL;
}

bool sim_domains_are_confirmed(const json_t *set) {
    return cc_text_equal(cc_json_text(confirmation_of(set), "status"), "True");
}

/* A VM whose pod is gone is not checked, because it keeps its last rules, as documented. */
static void check_guest(const struct sim_daemon *node, const struct guest *guest) {
    struct sim_world *world = node->world;
    const struct sim_vm *vm = sim_ledger_vm(world, guest->vm);
    const json_t *pod = vm ? sim_pod(world, vm->pod) : NULL;

    if (!pod || !guest->installed || !is_running(node, guest->vm) ||
        !cc_text_equal(sim_text(pod, "metadata", "uid"), guest->installed->base.meta.uid))
        return;
    const json_t *promised =
        json_object_get(world->domains->promised, sim_text(sim_set(world, vm->set), "metadata", "uid"));
    const char *list = cc_pod_annotation(guest->installed, CC_KEY_EGRESS);
    json_t *installed cc_cleanup(cc_json_decref_p) = json_loads(list, 0, NULL);

    if (json_is_object(promised) && !json_equal(promised, installed))
        sim_violation(world, "l", "vm %s runs on %s under another domain list than the confirmed one: %s", guest->vm,
                      node->name, cc_text_or(list, "none"));
}

void sim_domains_tick(struct sim_world *world) {
    if (!world->domains)
        return;
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);
        json_t *egress = cc_json_path(set, "spec", "egress", NULL);

        if (sim_domains_are_confirmed(set))
            json_object_set_new(world->domains->promised, sim_text(set, "metadata", "uid"),
                                egress ? json_deep_copy(egress) : json_null());
    }
    for (size_t i = 0; i < world->node_count; i++) {
        const struct sim_daemon *node = &world->nodes[i];

        for (const struct guest *guest = firewall_of(node)->guests; guest; guest = guest->next)
            check_guest(node, guest);
        if (!node->is_dead && firewall_of(node)->on_change && !node->has_broken_firewall)
            update(node);
    }
}

/* No domain list applies to the pod of a static toolbox. A suspended set keeps that pod even if its spec no longer has
 * the toolbox. */
static bool has_static_pod(const struct sim_world *world, const char *set) {
    char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s-st", set);

    return sim_pod(world, name) != NULL;
}

bool sim_domains_rest(struct sim_world *world, char *buffer, size_t bytes) {
    for (const struct sim_vm *vm = world->vms; vm && world->domains; vm = vm->next) {
        const json_t *set = sim_set(world, vm->set);
        const char *phase = sim_text(set, "status", "phase");

        if (!cc_json_bool(cc_json_member(set, "spec"), "confirmEgress") || sim_domains_are_confirmed(set) ||
            (!cc_text_equal(phase, "Running") && !cc_text_equal(phase, "Suspended")) ||
            (has_static_pod(world, vm->set) && cc_text_equal(cc_json_text(confirmation_of(set), "status"), "False")))
            continue;
        snprintf(buffer, bytes, "the domain list of set %s is not confirmed: %s", vm->set,
                 sim_condition(set, CC_SET_CONDITION_EGRESS_CONFIRMED, "message"));
        return false;
    }
    return true;
}

/* --- users -------------------------------------------------------------------------------------------------------- */

bool sim_user_set_domains(struct sim_world *world, const char *set, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *egress = name ? cc_arena_printf(&arena, "{'domains':[{'name':'%s'}]}", name) : "null";
    bool is_done =
        sim_user_patch_set(world, set, cc_arena_printf(&arena, "{'spec':{'confirmEgress':true,'egress':%s}}", egress));

    if (is_done)
        json_object_del(world->domains->promised, sim_text(sim_set(world, set), "metadata", "uid"));
    return is_done;
}

static int64_t below(struct sim_world *world, size_t count) {
    return (int64_t)sim_random_below(&world->domains->random, count);
}

/* A user may edit a claim's set only once the claim is ready. */
static bool may_edit(const struct sim_world *world, const struct sim_vm *vm) {
    const json_t *set = sim_set(world, vm->set);

    return set && !sim_is_deleting(set) && sim_is_for_users(world, vm) &&
           (!vm->is_pooled || *sim_text(sim_owner_of(world, set), "status", "podIP"));
}

static const struct sim_vm *any_guest(struct sim_world *world) {
    const struct sim_vm *chosen = NULL;
    size_t seen = 0;

    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next)
        if (may_edit(world, vm) && below(world, ++seen) == 0)
            chosen = vm;
    return chosen;
}

/* There are few lists, so that a set often gets one that it had before. A claim's set always keeps some list, as
 * invariant (m) expects. */
void sim_domain_users_run(void *arg) {
    static const char *const names[] = {"a.example", "b.example", NULL};
    struct sim_world *world = arg;
    const struct sim_vm *vm = NULL;

    for (bool is_hasty = false;
         cc_sleep_ms(1 + below(world, is_hasty ? BURST_MS : 2 * ACTION_MEAN_MS), NULL) == 0 && world->faults_on;
         is_hasty = below(world, 2) == 0) {
        if (!is_hasty || !vm || !may_edit(world, vm))
            vm = any_guest(world);
        if (!vm)
            continue;
        world->user_errs = below(world, MISTAKE_ONE_IN) == 0;
        world->result->tally.actions[SIM_SET_DOMAINS][0]++;
        world->result->tally.actions[SIM_SET_DOMAINS][1] +=
            sim_user_set_domains(world, vm->set, names[below(world, CC_ARRAY_LENGTH(names) - vm->is_pooled)]);
        world->user_errs = false;
    }
}
