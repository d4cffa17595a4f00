/* The story of a guest with a credential. It trusts the roots if its memory descends from their installation. */
#include "credentials.h"

#include "base/text.h"
#include "meta/credentials.h"
#include "meta/program.h"
#include "scenarios.h"

#define NAME_WORD 3 /* of a script that `sh -c` runs */
#define INSTALLATIONS_MAX 64
#define RETRIES_MS 60000

static struct watcher {
    vk_credentials_change_fn on_change;
    void *ctx;
} watcher; /* of the only node */
static const char *roots;
static uint64_t installations[INSTALLATIONS_MAX]; /* of the present roots */
static size_t installation_count;
static bool is_rotated;

static void set_listener(void *ctx CC_UNUSED, vk_credentials_change_fn on_change, void *change_ctx) {
    watcher = (struct watcher){on_change, change_ctx};
}

static struct vk_credentials_report report(void *ctx CC_UNUSED, const char *name CC_UNUSED,
                                           const struct cc_pod *pod CC_UNUSED) {
    return (struct vk_credentials_report){CC_CREDENTIALS_READY, ""};
}

static int await(void *ctx CC_UNUSED, const char *name CC_UNUSED, const struct cc_pod *pod CC_UNUSED,
                 struct cc_err *err) {
    return cc_sleep_ms(1, err);
}

static int read_roots(void *ctx CC_UNUSED, struct cc_arena *arena CC_UNUSED, const char **ret,
                      struct cc_err *err CC_UNUSED) {
    *ret = roots;
    return 0;
}

struct vk_credentials_port sim_credentials_port(struct sim_daemon *daemon) {
    static const struct vk_credentials_ops ops = {set_listener, report, await, read_roots};
    const struct sim_scenario *scenario = daemon->world->options->scenario;

    if (!scenario || !cc_text_equal(scenario->name, "credential"))
        return (struct vk_credentials_port){0};
    return (struct vk_credentials_port){&ops, NULL};
}

static bool trusts(const struct sim_world *world, uint64_t memory) {
    for (size_t i = 0; i < installation_count; i++)
        if (sim_memory_includes(world, memory, installations[i]))
            return true;
    return false;
}

static int run_in_guest(void *ctx, const char *vm_name, const char *const *argv, size_t argc,
                        struct cc_buf *output CC_UNUSED) {
    const struct sim_daemon *node = ctx;
    struct fake_host *host = node->world->hosts[node->index];
    const char *call = argc > NAME_WORD ? argv[NAME_WORD] : "";
    uint64_t memory = fake_host_vm_memory(host, vm_name);

    if (cc_text_equal(call, "cocoon-trust") && cc_text_contains(fake_host_exec_input(host), roots) &&
        installation_count < INSTALLATIONS_MAX)
        installations[installation_count++] = memory;
    if (cc_text_equal(call, "cocoon-command") && !is_rotated && !trusts(node->world, memory))
        sim_violation(node->world, "c", "the command of vm %s starts before it trusts the CA", vm_name);
    if (cc_text_equal(call, "cocoon-env-write"))
        sim_violation(node->world, "m", "vm %s gets a credential as a variable", vm_name);
    return 0;
}

CC_YIELDS static void expect_trust(struct sim_world *world) {
    story_settle(world);
    cc_ignore(cc_sleep_ms(RETRIES_MS, NULL), "the checks follow in any case");
    story_settle(world);
    if (!trusts(world, story_memory(world, "a-0")) ||
        !cc_text_equal(sim_condition(sim_pod(world, "a-0"), CC_POD_CONDITION_CREDENTIALS, "status"), "True"))
        sim_violation(world, "c", "pod a-0 does not trust the present CA, or does not report that");
}

/* The world does not come to rest, since the pod must never be Ready. */
CC_YIELDS static void expect_no_variables(struct sim_world *world) {
    for (int64_t waited_ms = 0; waited_ms < STORY_SETTLE_MS && !world->is_failed; waited_ms += 1000) {
        if (cc_text_equal(sim_condition(sim_pod(world, "a-0"), "Ready", "reason"), CC_READY_VARIABLES_PENDING))
            return;
        sim_sleep(world, 1000);
    }
    sim_violation(world, "m", "pod a-0 does not report that it lacks its variables");
}

static void rotate(struct sim_world *world) {
    struct cc_object *pod = NULL;

    roots = "second\n";
    installation_count = 0;
    is_rotated = true;
    if (cc_pod_decode(sim_pod(world, "a-0"), &pod, NULL) != 0)
        return;
    if (watcher.on_change)
        watcher.on_change(watcher.ctx, cc_pod_of(pod));
    cc_object_unref(pod);
}

void story_credential(struct sim_world *world) {
    roots = "first\n";
    installation_count = 0;
    is_rotated = false;
    fake_kube_put_text(world->api,
                       "{'apiVersion':'v1','kind':'Secret','type':'" CC_SECRET_TYPE_CREDENTIAL
                       "','metadata':{'namespace':'" SIM_NAMESPACE "','name':'key'},'data':{'value':'eA=='}}");
    fake_host_on_exec(world->hosts[0], run_in_guest, &world->nodes[0]);
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    sim_user_patch_set(world, "a",
                       "{'spec':{'egress':{'domains':[{'name':'a.example','credential':{'secretName':'key'}}]}}}");
    expect_trust(world);
    sim_ledger_permit_set(world, "a", "its image was edited");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'image':'r/y:2','command':['serve']}}}");
    expect_trust(world);
    rotate(world);
    expect_trust(world);
    sim_ledger_permit_set(world, "a", "its variables were edited");
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'command':null,'envFrom':[{'secretRef':{'name':'key'}}]}}}");
    expect_no_variables(world);
    story_delete_set(world);
}
