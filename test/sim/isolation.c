#include "isolation.h"

#include "base/json.h"
#include "base/text.h"
#include "domains.h"
#include "pools.h"
#include "returns.h"

#define UNUSED __attribute__((unused))

void sim_check_launch(struct sim_daemon *daemon, const char *vm) {
    if (!daemon->is_dead && daemon->launches == 0)
        sim_violation(daemon->world, "l", "%s lets vm %s run without its network rules", daemon->name, vm);
}

/* Only in the story: elsewhere a paused VM may stop just before the call. It has kept its port and its rules then. */
void sim_check_start(struct sim_daemon *daemon, const char *vm) {
    sim_returns_check_start(daemon, vm);
    if (daemon->has_broken_firewall &&
        cc_text_equal(fake_host_vm_state(daemon->world->hosts[daemon->index], vm), "stopped"))
        sim_check_launch(daemon, vm);
}

static void connect_pod(struct sim_daemon *daemon, const char *name, const struct cc_pod *pod) {
    if (!daemon->connected_pods)
        daemon->connected_pods = json_object();
    cc_json_set_text(daemon->connected_pods, name, pod->base.meta.uid);
}

static void disconnect_pod(void *ctx, const char *pod_uid) {
    struct sim_daemon *daemon = ctx;
    const char *name;
    json_t *uid;

    json_object_foreach (daemon->connected_pods, name, uid) {
        if (cc_text_equal(json_string_value(uid), pod_uid))
            json_string_set(uid, "");
    }
}

bool sim_is_disconnected(const struct sim_daemon *daemon, const struct vk_vm *vm) {
    const json_t *uid = json_object_get(daemon->connected_pods, vm->name);

    return json_object_get(daemon->disconnected, vm->id) || (uid && json_string_length(uid) == 0);
}

static int begin(void *ctx, const char *name, const struct cc_pod *pod, UNUSED const struct vk_vm *vm,
                 struct cc_err *err) {
    struct sim_daemon *daemon = ctx;

    if (daemon->has_broken_firewall)
        return cc_err_set(err, CC_UNAVAILABLE, "nft exited with status 1");
    daemon->launches++;
    if (pod)
        connect_pod(daemon, name, pod);
    sim_domains_hold(daemon, name, pod, SIM_HOLD_LAUNCH);
    return 0;
}

static void disconnect(void *ctx, const struct vk_vm *vm, UNUSED const char *network) {
    struct sim_daemon *daemon = ctx;

    if (!daemon->disconnected)
        daemon->disconnected = json_object();
    json_object_set_new(daemon->disconnected, vm->id, json_true());
}

static int begin_disconnected(void *ctx, const struct vk_vm *vm, const char *network, struct cc_err *err) {
    disconnect(ctx, vm, network);
    return begin(ctx, vm->name, NULL, vm, err);
}

/* Every simulated network is a bridge. */
static const char *network_of_clone(void *ctx CC_UNUSED, const char *name CC_UNUSED, struct cc_arena *arena CC_UNUSED) {
    return "";
}

static void end(void *ctx, const char *name, UNUSED const struct vk_vm *vm) {
    struct sim_daemon *daemon = ctx;

    daemon->launches--;
    sim_domains_release(daemon, name, SIM_HOLD_LAUNCH);
}

static void start(void *ctx, UNUSED const struct vk_vm_list *others, vk_enforcement_fn on_change, void *change_ctx) {
    struct sim_daemon *daemon = ctx;

    if (daemon->launches != 0)
        sim_violation(daemon->world, "l", "%s has a launch that never ended, or that precedes its rules", daemon->name);
    sim_domains_listen(daemon, on_change, change_ctx);
}

static void stop(void *ctx) {
    sim_domains_listen(ctx, NULL, NULL);
}

static bool is_address_pending(void *ctx, UNUSED const char *name, UNUSED const char *ip) {
    const struct sim_daemon *daemon = ctx;

    return daemon->has_slow_firewall;
}

static void attach(void *ctx, const struct cc_pod *pod, const struct vk_vm *vm) {
    struct sim_daemon *daemon = ctx;

    json_object_del(daemon->disconnected, vm->id);
    connect_pod(daemon, vm->name, pod);
    sim_pools_attach_rules(daemon->world, vm->name, pod);
    sim_domains_hold(daemon, vm->name, pod, SIM_HOLD_ATTACHED);
}

static void detach(void *ctx, const char *name) {
    sim_domains_release(ctx, name, SIM_HOLD_ATTACHED);
}

static int await_rules(void *ctx, const char *name, struct cc_err *err) {
    const struct sim_daemon *daemon = ctx;

    if (daemon->has_broken_firewall)
        return cc_err_set(err, CC_UNAVAILABLE, "nft exited with status 1");
    sim_pools_install_rules(daemon->world, name);
    return 0;
}

static struct vk_enforcement enforcement(UNUSED void *ctx, UNUSED const char *name, UNUSED const struct cc_pod *pod) {
    return (struct vk_enforcement){VK_ENFORCEMENT_UNKNOWN, NULL};
}

static enum vk_enforcement_state confirmation(void *ctx, const char *name, const struct cc_pod *pod) {
    return sim_domains_confirmation(ctx, name, pod);
}

/* No packets are simulated, so these have nothing to do. */
static void expect(UNUSED void *ctx, UNUSED const char *name, UNUSED const struct cc_pod *pod) {}
static void await_address(UNUSED void *ctx, UNUSED const char *name, UNUSED const char *ip) {}

static char *save_addresses(UNUSED void *ctx, UNUSED const char *name, UNUSED struct cc_mono when) {
    return NULL;
}

static int restore_addresses(UNUSED void *ctx, UNUSED const char *name, UNUSED const char *document,
                             UNUSED struct cc_err *err) {
    return 0;
}

struct vk_isolation sim_isolation_port(struct sim_daemon *daemon) {
    static const struct vk_isolation_ops ops = {start,
                                                stop,
                                                attach,
                                                detach,
                                                expect,
                                                begin,
                                                network_of_clone,
                                                end,
                                                is_address_pending,
                                                await_address,
                                                await_rules,
                                                enforcement,
                                                disconnect,
                                                begin_disconnected,
                                                confirmation,
                                                disconnect_pod,
                                                save_addresses,
                                                restore_addresses};

    return (struct vk_isolation){&ops, daemon};
}
