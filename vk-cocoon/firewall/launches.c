#include "firewall/launches.h"

#include "base/alloc.h"
#include "base/text.h"
#include "firewall/conflist.h"
#include "firewall/ports.h"
#include "firewall/refresh.h"
#include "firewall/report.h"
#include "firewall/update.h"
#include "meta/guest_network.h"
#include "meta/keys.h"

#define LINGER_MS 2000 /* of the gate, so that a burst of launches closes it once */
#define INSPECT_MS 10000
#define INHERITED_MS 60000 /* for a CLI that outlived the previous process to record its VM */

static void set_pod(struct vk_firewall *firewall, struct vk_firewall_guest *guest, const struct cc_pod *pod) {
    const struct cc_pod *before = guest->pod;

    guest->has_new_pod |= guest->disconnected_from || vk_refresh_is_needed(before, pod);
    free(cc_take(guest->disconnected_from));
    if (before && !cc_text_equal(before->base.meta.uid, pod->base.meta.uid)) {
        vk_report_forget(firewall, before);
        guest->serial = ++firewall->model.clock;
        guest->reported = guest->confirmation = VK_ENFORCEMENT_UNKNOWN;
    }
    guest->pod = cc_pod_ref(pod);
    cc_pod_unref(before);
}

/* A pod that only names another's VM must not lend it its labels. NULL then. A launch for a pod that is gone, such as
 * the restore after an interrupted hibernate, leaves its guest disconnected. */
static struct vk_firewall_guest *claim(struct vk_firewall *firewall, const char *name, const struct cc_pod *pod) {
    struct vk_firewall_guest *guest = vk_model_add(&firewall->model, name);
    bool is_same_pod = guest->pod && cc_text_equal(guest->pod->base.meta.uid, pod->base.meta.uid);

    if ((guest->attached_vm || guest->launch == VK_LAUNCH_RUNNING) && !is_same_pod)
        return NULL;
    if (!is_same_pod || !guest->disconnected_from)
        set_pod(firewall, guest, pod);
    return guest;
}

static void linger(struct vk_firewall *firewall, struct vk_firewall_guest *guest) {
    guest->expected_until = firewall->gate_until = cc_mono_add_ms(cc_now_mono(), LINGER_MS);
    vk_firewall_touch(firewall);
}

void vk_launches_attach(void *ctx, const struct cc_pod *pod, const struct vk_vm *vm) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->source)
        return;
    struct vk_firewall_guest *guest = vk_model_add(&firewall->model, vm->name);

    set_pod(firewall, guest, pod);
    /* The record from the end of a launch may be newer than the one that the provider repeats. */
    if (vm != guest->attached_vm) {
        vk_vm_unref(guest->attached_vm);
        guest->attached_vm = vk_vm_ref(vm);
        vk_model_set_vm(guest, vm);
    }
    if (guest->has_new_pod || guest->has_new_vm || (guest->ticket.pod && guest->ticket.number == 0))
        vk_firewall_touch(firewall);
}

void vk_launches_detach(void *ctx, const char *name) {
    struct vk_firewall *firewall = ctx;
    struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    if (!guest)
        return;
    vk_vm_unref(cc_take(guest->attached_vm));
    vk_model_set_vm(guest, NULL);
    vk_firewall_touch(firewall);
}

void vk_launches_expect(void *ctx, const char *name, const struct cc_pod *pod) {
    struct vk_firewall *firewall = ctx;
    struct vk_firewall_guest *guest = firewall->source ? claim(firewall, name, pod) : NULL;

    if (guest && (guest->has_new_pod || !firewall->model.is_gate_closed))
        linger(firewall, guest);
}

static int check_enforceable(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest,
                             struct cc_err *err) {
    const struct vk_firewall_problem *problem = vk_problem_of(firewall, guest);

    /* That takes only the bridge table. */
    if (guest->disconnected_from)
        return problem == &firewall->table_problem ? cc_err_set(err, CC_UNAVAILABLE, "%s", problem->message) : 0;
    const char *network = cc_text_or(cc_pod_annotation(guest->pod, CC_KEY_NETWORK), firewall->options.default_network);

    if (!vk_model_is_sealed(&firewall->model, guest))
        return 0;
    if (problem)
        return cc_err_set(err, CC_UNAVAILABLE, "%s", problem->message);
    if ((!guest->bindings || guest->bindings->port == 0) &&
        vk_conflist_check(firewall->options.cni_directory, network, err) != 0)
        return err->code = CC_UNAVAILABLE;
    return 0;
}

CC_YIELDS static int close_gate(struct vk_firewall *firewall, struct vk_firewall_guest *guest, struct cc_err *err) {
    enum vk_launch before = guest->launch;

    if (before == VK_LAUNCH_NONE) {
        if (vk_ports_have_changed(firewall))
            vk_firewall_touch(firewall);
        cc_ignore(vk_ports_list(firewall, NULL), "the update reports it");
        guest->launch_began = ++firewall->model.clock;
    }
    guest->launch = VK_LAUNCH_RUNNING; /* which also keeps the guest from being freed */
    guest->launch_id = ++firewall->model.clock;
    /* This also waits for an update that may be opening the gate. Any later one sees the launch. */
    int rc = vk_update_verify(firewall, err);

    if (!firewall->model.is_gate_closed || guest->has_new_pod || guest->has_new_vm || firewall->table_problem.reason)
        vk_firewall_touch(firewall);
    if (rc == 0)
        rc = vk_update_flush(firewall, err);
    if (rc == 0)
        rc = check_enforceable(firewall, guest, err);
    if (rc != 0) {
        guest->launch = before;
        linger(firewall, guest);
    }
    return rc;
}

int vk_launches_begin(void *ctx, const char *name, const struct cc_pod *pod, const struct vk_vm *vm,
                      struct cc_err *err) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->source)
        return cc_strmap_get(&pod->base.meta.annotations, CC_KEY_EGRESS)
                   ? cc_err_set(err, CC_UNAVAILABLE, "%s", vk_problem_off.message)
                   : 0;
    struct vk_firewall_guest *guest = claim(firewall, name, pod);

    if (!guest)
        return cc_err_set(err, CC_CONFLICT, "vm %s belongs to another pod", name);
    char *os cc_cleanup(cc_free_p) = cc_text_trim(cc_pod_annotation(pod, CC_KEY_OS));

    if (vm)
        vk_model_set_vm(guest, vm);
    guest->is_macos = cc_text_equal_fold(os, "macos");
    return close_gate(firewall, guest, err);
}

void vk_launches_disconnect(void *ctx, const struct vk_vm *vm, const char *network) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->source)
        return;
    struct vk_firewall_guest *guest = vk_model_add(&firewall->model, vm->name);

    free(guest->disconnected_from);
    guest->disconnected_from = cc_xstrdup(network);
    vk_model_set_vm(guest, vm);
    vk_firewall_touch(firewall);
}

void vk_launches_disconnect_pod(void *ctx, const char *pod_uid) {
    struct vk_firewall *firewall = ctx;

    VK_EACH_GUEST (guest, &firewall->model) {
        if (guest->disconnected_from || !guest->pod || !cc_text_equal(guest->pod->base.meta.uid, pod_uid))
            continue;
        guest->disconnected_from = cc_xstrdup(cc_pod_annotation(guest->pod, CC_KEY_NETWORK));
        vk_firewall_touch(firewall);
    }
}

int vk_launches_begin_disconnected(void *ctx, const struct vk_vm *vm, const char *network, struct cc_err *err) {
    struct vk_firewall *firewall = ctx;

    if (!firewall->source)
        return cc_err_set(err, CC_UNSUPPORTED, "%s", vk_problem_off.message);
    if (vk_conflist_check(firewall->options.cni_directory, cc_text_or(network, firewall->options.default_network),
                          err) != 0)
        return err->code;
    vk_launches_disconnect(firewall, vm, network);
    return close_gate(firewall, vk_model_find(&firewall->model, vm->name), err);
}

const char *vk_launches_network_of_clone(void *ctx, const char *name, struct cc_arena *arena) {
    struct vk_firewall *firewall = ctx;
    const struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    if (!guest || !vk_model_is_sealed(&firewall->model, guest))
        return "";
    return vk_conflist_for_clone(firewall->options.cni_directory, firewall->options.default_network, arena);
}

static void finish(struct vk_firewall *firewall, struct vk_firewall_guest *guest, const struct vk_vm *vm) {
    guest->launch = VK_LAUNCH_NONE;
    vk_model_set_vm(guest, vm);
    linger(firewall, guest);
}

static bool is_being_created(const struct vk_vm *vm) {
    return cc_text_equal(vm->state, "creating");
}

/* Reads the guest only before it yields. */
static int inspect(const struct vk_firewall *firewall, const struct vk_firewall_guest *guest, const char *name,
                   const struct vk_vm **ret, struct cc_err *err) {
    const struct vk_runtime *runtime = &firewall->options.runtime;
    const struct vk_macos *macos = &firewall->options.macos;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_macos_record record;
    CC_DEADLINE_MS(INSPECT_MS);

    if (guest->vm ? vk_vm_is_macos(guest->vm) : guest->is_macos) {
        int rc = macos->ops->inspect(macos->ctx, name, &arena, &record, err);

        *ret = rc == 0 ? vk_macos_vm(macos, &record) : NULL;
        return rc;
    }
    if (guest->vm && runtime->ops->await_save(runtime->ctx, cc_arena_strdup(&arena, guest->vm->id), err) != 0)
        return CC_UNAVAILABLE;
    return runtime->ops->inspect(runtime->ctx, name, ret, err);
}

static void resolve(struct vk_firewall *firewall, const char *name) {
    struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);
    const struct vk_vm *vm = NULL;
    struct cc_err err = {0};

    if (!guest || guest->launch != VK_LAUNCH_UNSURE)
        return;
    uint64_t id = guest->launch_id;
    int rc = inspect(firewall, guest, name, &vm, &err);

    guest = vk_model_find(&firewall->model, name);
    if (guest && guest->launch_id == id && (rc == CC_NOT_FOUND || (rc == 0 && !is_being_created(vm))))
        finish(firewall, guest, vm);
    vk_vm_unref(vm);
}

void vk_launches_end(void *ctx, const char *name, const struct vk_vm *vm) {
    struct vk_firewall *firewall = ctx;
    struct vk_firewall_guest *guest = vk_model_find(&firewall->model, name);

    if (!guest)
        return;
    guest->launch = VK_LAUNCH_UNSURE;
    if (vm && vm->nic_count > 0)
        finish(firewall, guest, vm);
    else
        resolve(firewall, name);
}

void vk_launches_add_others(struct vk_firewall *firewall, const struct vk_vm_list *vms) {
    for (size_t i = 0; i < vms->count; i++) {
        struct vk_firewall_guest *guest = vms->items[i] ? vk_model_add(&firewall->model, vms->items[i]->name) : NULL;

        if (!guest || guest->vm || guest->launch != VK_LAUNCH_NONE)
            continue;
        vk_model_set_vm(guest, vms->items[i]);
        if (is_being_created(guest->vm)) {
            guest->launch = VK_LAUNCH_UNSURE;
            guest->launch_began = 0;
        }
    }
    vk_firewall_touch(firewall);
}

static void resolve_inherited(struct vk_firewall *firewall) {
    const struct vk_runtime *runtime = &firewall->options.runtime;
    struct vk_vm_list vms cc_cleanup(vk_vm_list_done) = {0};
    struct cc_err err = {0};
    CC_DEADLINE_MS(INSPECT_MS);

    if (runtime->ops->list(runtime->ctx, &vms, &err) != 0)
        return;
    vk_launches_add_others(firewall, &vms);
    firewall->has_inherited_launches = false;
}

void vk_launches_resolve(struct vk_firewall *firewall) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist names = {0};

    if (firewall->has_inherited_launches && cc_mono_diff_ms(cc_now_mono(), firewall->started) >= INHERITED_MS)
        resolve_inherited(firewall);
    VK_EACH_GUEST (guest, &firewall->model) {
        if (guest->launch == VK_LAUNCH_UNSURE)
            cc_strlist_add(&names, &arena, cc_arena_strdup(&arena, guest->name));
    }
    for (size_t i = 0; i < names.count; i++)
        resolve(firewall, names.items[i]);
}
