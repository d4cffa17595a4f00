/* A guest that is tracked or alive is adopted, one whose process has ended is started, at most every 10 s, and one
 * without a record is run. A failed `run` is never followed by `rm`. A deletion first stops the probe, and releases the
 * leases last. If `rm` fails for another reason than a missing record, the pod stays.
 *
 * A hibernate is refused with `HibernateUnsupported` and the lifecycle `failed`; the guest keeps running, and the pod
 * is Ready again once the request is cancelled. A delete removes the guest and its disk, whatever the policy. */
#include "provider/guest/macos.h"

#include "base/alloc.h"
#include "base/quantity.h"
#include "base/text.h"
#include "obs/log.h"
#include "provider/guest/vnc.h"
#include "provider/host/launch.h"
#include "provider/host/vms.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/pull_events.h"
#include "provider/state/access.h"
#include "provider/state/inbox.h"
#include "provider/state/transition.h"
#include "runtime/resources.h"

#define LAUNCH_MS 300000
#define SSH_PORT 22
#define PULL_MS ((int64_t)30 * 60 * 1000)
#define CPUS_DEFAULT 4
#define MEMORY_MIB_DEFAULT 8192
#define MIB (INT64_C(1) << 20)

static int read_record(struct vk_provider *provider, const char *name, struct cc_arena *arena,
                       struct vk_macos_record *ret, struct cc_err *err) {
    const struct vk_macos *macos = &provider->options.macos;
    int rc = macos->ops->inspect(macos->ctx, name, arena, ret, err);

    if (rc == 0 && !cc_text_equal(ret->name, name))
        rc = cc_err_set(err, CC_PROTOCOL, "record of macOS guest %s is of %s", name, ret->name);
    return rc == 0 || rc == CC_NOT_FOUND ? rc : cc_err_wrap(err, "inspect macOS guest %s", name);
}

/* A launch is detached from whoever asked, since one that is interrupted leaves a half-made guest. */
struct launch {
    struct vk_provider *provider;
    struct cc_arena arena;
    const struct cc_pod *pod; /* references; vm may be NULL */
    const struct vk_vm *vm;
    bool is_first; /* vm run */
    struct vk_macos_run_options options;
};

static void launch_free(void *argument) {
    struct launch *launch = argument;

    cc_pod_unref(launch->pod);
    vk_vm_unref(launch->vm);
    cc_arena_done(&launch->arena);
    free(launch);
}

static int launch_run(void *argument, struct cc_err *err) {
    struct launch *launch = argument;
    const struct vk_macos *macos = &launch->provider->options.macos;
    int rc = vk_launch_begin(launch->provider, launch->pod, launch->vm, err);

    if (rc != 0)
        return rc;
    rc = launch->is_first ? macos->ops->run(macos->ctx, &launch->options, err)
                          : macos->ops->start(macos->ctx, launch->options.name, launch->options.vnc_display, err);
    vk_launch_end(launch->provider, launch->pod, NULL);
    return rc;
}

static struct launch *launch_new(struct vk_provider *provider, const struct vk_entry *entry, const char *vm_name) {
    struct launch *launch = CC_NEW(struct launch);

    launch->provider = provider;
    launch->pod = cc_pod_ref(entry->pod);
    launch->options.name = cc_arena_strdup(&launch->arena, vm_name);
    launch->options.image = launch->options.storage = "";
    launch->options.vnc_display = entry->vnc_port != 0 && provider->options.macos.has_vnc
                                      ? entry->vnc_port - VK_VNC_PORT_FIRST
                                      : VK_MACOS_VNC_OFF;
    return launch;
}

/* One launch of a guest at a time, then its record. */
static int launch_and_inspect(struct vk_provider *provider, struct launch *launch, struct cc_arena *arena,
                              struct vk_macos_record *ret, struct cc_err *err) {
    char *name cc_cleanup(cc_free_p) = cc_xstrdup(launch->options.name);
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("macos launch %s", name);
    const char *verb = launch->is_first ? "run" : "start";
    int rc = cc_flights_do(provider->flights, key, LAUNCH_MS, launch_run, launch, launch_free, err);

    if (rc != 0)
        return cc_err_wrap(err, "%s macOS guest %s", verb, name);
    rc = read_record(provider, name, arena, ret, err);
    return rc == CC_NOT_FOUND ? cc_err_wrap(err, "inspect macOS guest %s after its %s", name, verb) : rc;
}

/* Replaces the record of the stopped guest. */
static int start_again(struct vk_provider *provider, struct vk_entry *entry, const char *vm_name,
                       struct cc_arena *arena, struct vk_macos_record *record, struct cc_err *err) {
    struct launch *launch = launch_new(provider, entry, vm_name);

    launch->vm = vk_macos_vm(&provider->options.macos, record);
    return launch_and_inspect(provider, launch, arena, record, err);
}

/* --- first boot --------------------------------------------------------------------------------------------------- */

struct pull {
    struct vk_provider *provider;
    char *image;
};

static void pull_free(void *argument) {
    struct pull *pull = argument;

    free(pull->image);
    free(pull);
}

static int pull_run(void *argument, struct cc_err *err) {
    struct pull *pull = argument;
    const struct vk_macos *macos = &pull->provider->options.macos;
    bool is_present = false;
    int rc = macos->ops->image_present(macos->ctx, pull->image, &is_present, err);

    if (rc != 0 || is_present)
        return rc;
    rc = macos->ops->image_pull(macos->ctx, pull->image, err);
    if (rc == 0)
        rc = macos->ops->image_present(macos->ctx, pull->image, &is_present, err);
    if (rc == 0 && !is_present)
        rc = cc_err_set(err, CC_NOT_FOUND, "image is absent after its pull");
    return rc;
}

static int ensure_image(struct vk_provider *provider, const char *image, struct cc_err *err) {
    struct pull *pull = CC_NEW(struct pull);
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("macos image %s", image);

    *pull = (struct pull){provider, cc_xstrdup(image)};
    if (cc_flights_do(provider->flights, key, PULL_MS, pull_run, pull, pull_free, err) != 0)
        return cc_err_wrap(err, "ensure macOS image %s", image);
    return 0;
}

/* Guests need an even number of CPUs. */
static int64_t cpus_of(const struct cc_pod *pod) {
    int64_t cpus = vk_cpus_of(pod);

    return cpus == 0 ? CPUS_DEFAULT : cpus + cpus % 2;
}

static int64_t memory_mib_of(const struct cc_pod *pod, struct cc_arena *arena) {
    struct cc_quantity memory = {0};
    int64_t mib = 0;

    if (cc_quantity_parse(vk_memory_flag_of(pod, arena), &memory, NULL) == 0)
        mib = cc_quantity_units(&memory) / MIB;
    return mib > 0 ? mib : MEMORY_MIB_DEFAULT;
}

/* vnc_port: the one that is preferred. */
static int run(struct vk_provider *provider, struct vk_entry *entry, const struct cc_pod *pod,
               const struct cc_vm_spec *spec, int vnc_port, struct cc_arena *arena, struct vk_macos_record *ret,
               struct cc_err *err) {
    const struct vk_macos *macos = &provider->options.macos;
    struct vk_macos_record after;
    struct launch *launch;
    struct vk_pull pull;

    if (vk_access_check_macos_image(&provider->options.grants, entry->namespace, spec->image, err) != 0)
        return err->code;
    vk_pull_begin(&pull, provider, pod, spec->image);
    int rc = vk_pull_end(&pull, ensure_image(provider, spec->image, err));

    if (rc != 0)
        return rc;
    vk_vnc_claim(entry, vnc_port);
    launch = launch_new(provider, entry, spec->vm_name);
    launch->is_first = true;
    launch->options.image = cc_arena_strdup(&launch->arena, spec->image);
    launch->options.storage = vk_size_flag(spec->storage, &launch->arena);
    launch->options.cpus = cpus_of(pod);
    launch->options.memory_mib = memory_mib_of(pod, arena);
    rc = launch_and_inspect(provider, launch, arena, ret, err);
    /* The claim goes back only when the record is known not to be there: a guest may be running with that display. */
    if (rc != 0 && macos->ops->inspect(macos->ctx, spec->vm_name, arena, &after, NULL) == CC_NOT_FOUND)
        entry->vnc_port = 0;
    return rc;
}

static int start(struct vk_entry *entry, const struct vk_vm **ret, bool *ret_adopted, struct cc_err *err) {
    struct vk_provider *provider = entry->provider;
    const struct vk_macos *macos = &provider->options.macos;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_macos_record record = {0};
    struct cc_vm_runtime runtime;
    struct cc_vm_spec spec;
    struct cc_mono begin = cc_now_mono();

    cc_vm_spec_parse(&entry->pod->base.meta.annotations, &spec);
    cc_vm_runtime_parse(&entry->pod->base.meta.annotations, &runtime);
    if (!macos->ops)
        return cc_err_set(err, CC_UNSUPPORTED, "macOS guest %s is not supported by this node", spec.vm_name);
    if (cc_text_is_empty(spec.image))
        return cc_err_set(err, CC_INVALID, "macOS guest %s has no image (%s)", spec.vm_name, CC_KEY_IMAGE);
    int rc = read_record(provider, spec.vm_name, &arena, &record, err);

    *ret_adopted = rc == 0 && macos->ops->is_alive(macos->ctx, record.pid);
    if (rc == 0 && !*ret_adopted) {
        vk_vnc_claim(entry, runtime.vnc_port);
        rc = start_again(provider, entry, spec.vm_name, &arena, &record, err);
    } else if (rc == CC_NOT_FOUND) {
        rc = run(provider, entry, entry->pod, &spec, runtime.vnc_port, &arena, &record, err);
    }
    if (rc != 0)
        return rc;
    if (*ret_adopted || record.vnc_display >= 0)
        entry->vnc_port = vk_vnc_port_of(record.vnc_display);
    *ret = vk_macos_vm(&provider->options.macos, &record);
    /* An image is booted, whatever the pod says of mode and backend. */
    if (!*ret_adopted)
        cc_metric_observe(provider->metrics.vm_boot_seconds,
                          (double)(cc_now_mono().ns - begin.ns) / (double)CC_NS_PER_S,
                          (const char *[]){entry->namespace, "run", (*ret)->hypervisor});
    return 0;
}

/* --- a guest that exists ------------------------------------------------------------------------------------------ */

static const struct vk_vm *find(struct vk_provider *provider, const struct cc_pod *pod, int *ret_vnc_port) {
    const char *vm_name = cc_pod_annotation(pod, CC_KEY_VM_NAME);
    const struct vk_macos *macos = &provider->options.macos;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_macos_record record = {0};
    struct cc_err err = {0};
    int rc = macos->ops ? macos->ops->inspect(macos->ctx, vm_name, &arena, &record, &err) : CC_NOT_FOUND;

    if (rc != 0 && rc != CC_NOT_FOUND)
        cc_log_warn("macOS guest is unknown, its create will look again", CC_KV("vm", vm_name),
                    CC_KV("error", err.msg));
    if (rc != 0 || !cc_text_equal(record.name, vm_name) || !macos->ops->is_alive(macos->ctx, record.pid))
        return NULL;
    *ret_vnc_port = vk_vnc_port_of(record.vnc_display);
    return vk_macos_vm(&provider->options.macos, &record);
}

CC_YIELDS static bool may_run(struct vk_provider *provider, const char *vm_name) {
    const struct vk_macos *macos = &provider->options.macos;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_macos_record record = {0};
    int rc = macos->ops ? read_record(provider, vm_name, &arena, &record, &(struct cc_err){0}) : CC_NOT_FOUND;

    return rc == 0 ? macos->ops->is_alive(macos->ctx, record.pid) : rc != CC_NOT_FOUND;
}

static const char *unmet(const struct vk_entry *entry) {
    const struct vk_macos *macos = &entry->provider->options.macos;

    if (cc_text_is_empty(entry->vm->mac))
        return "waiting for vm record";
    return macos->ops->is_alive(macos->ctx, entry->vm->pid) ? NULL : "vm process is gone";
}

static void repair(struct vk_entry *entry) {
    struct vk_provider *provider = entry->provider;
    const struct vk_macos *macos = &provider->options.macos;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_macos_record record = {0};
    struct cc_vm_runtime runtime;
    struct cc_err err = {0};
    int rc = read_record(provider, entry->vm->name, &arena, &record, &err);

    if (rc == 0 && !macos->ops->is_alive(macos->ctx, record.pid)) {
        if (vk_inbox_has_delete(entry))
            return;
        cc_log_warn("macOS guest is down, starting it", CC_KV("pod", entry->key), CC_KV("vm", entry->vm->name));
        cc_vm_runtime_parse(&entry->pod->base.meta.annotations, &runtime);
        vk_vnc_claim(entry, runtime.vnc_port);
        rc = start_again(provider, entry, entry->vm->name, &arena, &record, &err);
    }
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_warn("macOS guest could not be repaired", CC_KV("pod", entry->key), CC_KV("error", err.msg));
    if (rc != 0)
        return;
    const struct vk_vm *vm = vk_macos_vm(&provider->options.macos, &record); /* pid, MAC, TAP and disk may be new */

    if (record.vnc_display >= 0)
        entry->vnc_port = vk_vnc_port_of(record.vnc_display);
    vk_entry_update_vm(entry, vm);
    vk_vm_unref(vm);
    vk_endpoint_show(entry);
}

static int remove_guest(struct vk_entry *entry, const struct cc_pod *pod, struct cc_err *err) {
    const struct vk_macos *macos = &entry->provider->options.macos;
    const char *name = entry->vm ? entry->vm->name : cc_pod_annotation(pod, CC_KEY_VM_NAME);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_macos_record record = {0};
    const struct vk_vm *vm = entry->vm ? vk_vm_ref(entry->vm) : NULL; /* for its leases */

    if (!macos->ops && vk_pod_has_id(pod))
        return cc_err_set(err, CC_UNSUPPORTED, "macOS guest %s cannot be removed by this node", name);
    if (!macos->ops || cc_text_is_empty(name))
        return 0;
    if (!vm && macos->ops->inspect(macos->ctx, name, &arena, &record, NULL) == 0)
        vm = vk_macos_vm(&entry->provider->options.macos, &record);
    int rc = macos->ops->remove(macos->ctx, name, err);
    bool is_gone = rc == 0 || rc == CC_NOT_FOUND;

    if (is_gone && vm)
        vk_leases_release(entry->provider, vm);
    vk_vm_unref(vm);
    return is_gone ? 0 : cc_err_wrap(err, "remove vm qemu-%s", name);
}

/* macOS answers no ping; the banner shows that more than the port is up. */
static int probe(const struct vk_network *network, const char *ip, struct cc_err *err) {
    return network->ops->tcp_banner(network->ctx, ip, SSH_PORT, "SSH-", err);
}

const struct vk_guest_type vk_macos_guest = {.control = VK_CONTROL_RUN_ONLY,
                                             .start = start,
                                             .find = find,
                                             .may_run = may_run,
                                             .remove = remove_guest,
                                             .unmet = unmet,
                                             .repair = repair,
                                             .probe = probe,
                                             .probe_name = "ssh",
                                             .no_address_message = "waiting for guest dhcp lease"};
