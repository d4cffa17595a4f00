#include "platforms.h"

#include <string.h>

#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/act/placement.h"
#include "meta/keys.h"
#include "meta/platform.h"
#include "meta/qemu_layout.h"
#include "meta/reboot.h"
#include "meta/vm_name.h"
#include "mounts.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"

#define LIKE CC_TRAIT_CLI ",cpu.like"
#define UNLIKE CC_TRAIT_CLI ",cpu.unlike"
/* A host of this kind loads no snapshot, although it lacks no trait. */
#define OLD_KERNEL LIKE "," CC_TRAIT_KIND "old"
#define CHANGE_MEAN_MS 25000
#define RESTART_MS 30000
#define WAIT_MS 120000

/* --- hosts -------------------------------------------------------------------------------------------------------- */

const char *sim_platform(void *ctx) {
    const struct fake_host *host = ctx;
    const struct sim_daemon *node = host->decide_ctx;

    return node && sim_clock_ms(&node->world->clock) < node->probe_fails_until_ms ? "" : cc_text_or(host->platform, "");
}

int sim_snapshot_platform(void *ctx, const char *snapshot, const char *directory, struct cc_arena *arena,
                          const char **ret, struct cc_err *err CC_UNUSED) {
    const struct fake_snapshot *saved =
        *directory ? fake_directory_find(ctx, directory) : fake_snapshot_find(ctx, snapshot);

    *ret = cc_text_starts_with(cc_text_or(((const struct fake_host *)ctx)->platform, ""), CC_TRAIT_EMULATION) ? SIM_QEMU
                                                                                                              : LIKE;
    if (saved && strchr(saved->mounts, '{'))
        *ret = cc_platform_union(*ret, CC_TRAIT_MOUNTS, arena);
    return 0;
}

int sim_platforms_load(const struct fake_host *host, const char *snapshot, struct cc_err *err) {
    if (!cc_text_equal(host->platform, OLD_KERNEL) || cc_text_starts_with(cc_text_or(snapshot, ""), CC_FORK_PREFIX))
        return 0;
    cc_err_set(err, CC_IO, "cocoon vm clone: the devices' state was not loaded");
    err->status = CC_QEMU_EXIT_NOT_LOADED;
    return CC_IO;
}

/* The agent restarts, so that no clone that it has admitted is under way. */
static void set_platform(struct sim_world *world, size_t node, const char *platform) {
    if (cc_text_equal(platform, UNLIKE) && !cc_text_equal(sim_platform(world->hosts[node]), UNLIKE))
        sim_daemon_kill(&world->nodes[node], "to get another CPU");
    world->hosts[node]->platform = platform;
}

void sim_platforms_vary(struct sim_world *world, struct sim_random *draw) {
    static const char *const kinds[] = {"", LIKE, UNLIKE, OLD_KERNEL};

    while (cc_sleep_ms(sim_random_between(draw, 0, 2 * (int64_t)CHANGE_MEAN_MS), NULL) == 0 && world->faults_on) {
        size_t node = sim_random_below(draw, world->node_count);

        set_platform(world, node, kinds[sim_random_below(draw, CC_ARRAY_LENGTH(kinds))]);
    }
    for (size_t node = 0; node < world->node_count; node++)
        set_platform(world, node, LIKE);
}

/* --- the scheduler ------------------------------------------------------------------------------------------------ */

/* The operator writes In with one value, Exists and DoesNotExist. */
static bool term_admits(const json_t *term, const json_t *labels) {
    json_t *expression;
    size_t index;

    json_array_foreach (cc_json_member(term, "matchExpressions"), index, expression) {
        const json_t *value = cc_json_member(labels, cc_json_text(expression, "key"));
        const char *test = cc_json_text(expression, "operator");

        if (cc_text_equal(test, "In") ? !json_equal(value, json_array_get(cc_json_member(expression, "values"), 0))
                                      : cc_text_equal(test, "Exists") != (value != NULL))
            return false;
    }
    return true;
}

bool sim_affinity_admits(const json_t *pod, const json_t *labels) {
    const json_t *terms = cc_json_path(pod, "spec", "affinity", "nodeAffinity",
                                       "requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms", NULL);

    for (size_t i = 0; i < json_array_size(terms); i++)
        if (term_admits(json_array_get(terms, i), labels))
            return true;
    return !terms;
}

/* --- invariants --------------------------------------------------------------------------------------------------- */

/* A fork's baseline is of a VM that runs on this host. */
void sim_platforms_check_clone(struct sim_daemon *daemon, const char *snapshot) {
    struct fake_host *host = daemon->world->hosts[daemon->index];

    if (!daemon->is_dead && cc_text_equal(host->platform, UNLIKE) && !cc_text_is_empty(snapshot) &&
        fake_snapshot_find(host, snapshot) && !cc_text_starts_with(snapshot, CC_FORK_PREFIX))
        sim_violation(daemon->world, "i", "%s resumes %s on another CPU", daemon->name, snapshot);
}

void sim_platforms_check_new_pod(struct sim_daemon *daemon, const json_t *pod, const char *manifest) {
    json_t *labels cc_cleanup(cc_json_decref_p) = json_object();
    const char *name = sim_annotation(pod, CC_KEY_VM_NAME);
    char digest[CC_DIGEST_BYTES];

    if (*sim_annotation(pod, CC_KEY_PLATFORM) && !sim_affinity_admits(pod, labels))
        sim_violation(daemon->world, "i", "%s keeps %s off the nodes of earlier releases", daemon->name, name);
    if (!manifest || !strstr(manifest, CC_ANNOTATION_PLATFORM) || cc_json_path(pod, "spec", "nodeName", NULL))
        return;
    cc_digest_of(manifest, strlen(manifest), digest);
    cc_platform_add_labels(UNLIKE, labels);
    if (strstr(sim_annotation(pod, CC_KEY_RESUME_FROM), digest) &&
        !cc_text_equal(sim_annotation(pod, CC_KEY_BOOT_FROM), digest) && sim_affinity_admits(pod, labels))
        sim_violation(daemon->world, "i", "%s lets %s go to another CPU", daemon->name, name);
}

/* --- scenarios ---------------------------------------------------------------------------------------------------- */

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

/* A main and its sub-agent on node-0. node-1 is unlike it, and node-2 is cordoned. */
CC_YIELDS static void begin(struct sim_world *world, const char *first, const char *second) {
    world->hosts[0]->platform = first;
    world->hosts[1]->platform = second;
    world->hosts[2]->platform = LIKE;
    sim_sleep(world, RESTART_MS);
    sim_user_cordon(world, "node-1", true);
    sim_user_cordon(world, "node-2", true);
    story_create(world, &(struct sim_set_spec){.replicas = 1, .policy = "never"});
    sim_user_cordon(world, "node-1", false);
}

/* The ledger permits no loss on the way. */
CC_YIELDS static void offer_the_like_host(struct sim_world *world) {
    sim_user_cordon(world, "node-2", false);
    sim_sleep(world, RESTART_MS);
    story_settle(world);
    expect(world, story_index_of(world, "a-0") == 2 && story_index_of(world, "a-1") == 2, "both guests run on node-2");
    expect(world, !cc_json_path(sim_set(world, "a"), "status", "stateLosses", NULL), "no loss is reported");
    expect(world, !*sim_annotation(sim_set(world, "a"), OP_KEY_PLATFORM_REFUSALS), "no refusal stays recorded");
    story_delete_set(world);
}

CC_YIELDS static void wait_for_the_like_host(struct sim_world *world) {
    sim_sleep(world, WAIT_MS);
    size_t imports = fake_host_calls(world->hosts[1], "snapshot import");

    expect(world, strstr(sim_condition(sim_set(world, "a"), "Reconciling", "message"), "cpu.like"),
           "the set names the CPU");
    sim_sleep(world, WAIT_MS);
    expect(world, !*story_node_of(world, "a-0") && fake_host_calls(world->hosts[1], "snapshot import") == imports,
           "the unlike host is not tried again");
    offer_the_like_host(world);
}

void story_unlike_host(struct sim_world *world) {
    begin(world, LIKE, UNLIKE);
    sim_user_drain(world, "node-0");
    wait_for_the_like_host(world);
    expect(world, fake_host_calls(world->hosts[1], "vm inspect") == 0, "the unlike host gets no pod");
}

void story_unlike_host_refuses(struct sim_world *world) {
    begin(world, "", UNLIKE);
    sim_user_drain(world, "node-0");
    wait_for_the_like_host(world);
    expect(world, fake_host_calls(world->hosts[1], "vm inspect") > 0, "the unlike host gets a pod");
}

void story_cpu_replaced(struct sim_world *world) {
    begin(world, LIKE, UNLIKE);
    story_suspend(world, true);
    story_settle(world);
    set_platform(world, 0, UNLIKE);
    sim_sleep(world, RESTART_MS);
    story_suspend(world, false);
    wait_for_the_like_host(world);
}

void story_snapshot_not_loaded(struct sim_world *world) {
    begin(world, LIKE, OLD_KERNEL);
    sim_user_drain(world, "node-0");
    sim_sleep(world, WAIT_MS);
    expect(world, cc_text_equal(story_node_of(world, "a-0"), "node-1"), "the only available host keeps the pod");
    offer_the_like_host(world);
}
