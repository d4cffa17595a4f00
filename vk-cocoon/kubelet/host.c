#include "kubelet/host.h"

#include "base/alloc.h"
#include "provider/provider.h"
#include "runtime/cocoon_cli.h"

static void all_pods(void *ctx, struct cc_object_list *ret) {
    const struct vk_kubelet_parts *parts = ctx;
    if (parts->provider)
        vk_provider_list(parts->provider, ret);
    else
        *ret = (struct cc_object_list){0};
}

static const struct cc_pod *pod_of(void *ctx, const char *namespace, const char *name) {
    const struct vk_kubelet_parts *parts = ctx;
    return parts->provider ? vk_provider_get(parts->provider, namespace, name) : NULL;
}

static const struct vk_vm *vm_of(void *ctx, const char *namespace, const char *name) {
    const struct vk_kubelet_parts *parts = ctx;
    return parts->provider ? vk_provider_vm(parts->provider, namespace, name) : NULL;
}

static int address_of(void *ctx, const char *namespace, const char *name, char **ret, struct cc_err *err) {
    return vk_provider_address(((const struct vk_kubelet_parts *)ctx)->provider, namespace, name, ret, err);
}

/* The VM of a static toolbox has no id unless an administrator allowed it. */
static int refuse_static(struct cc_err *err) {
    return cc_err_set(err, CC_DENIED,
                      "staticVMID does not give access to a VM of this host unless an administrator lists it in "
                      "VK_ALLOWED_VM_NAMES; use kubectl port-forward to reach a static toolbox");
}

static int exec_start(void *ctx, const struct vk_exec_options *options, bool with_stdin, struct cc_process **ret,
                      struct cc_err *err) {
    const struct vk_kubelet_parts *parts = ctx;
    return !*options->vm_id ? refuse_static(err) : vk_cocoon_cli_exec_start(parts->cli, options, with_stdin, ret, err);
}

static int vm_logs(void *ctx, const char *id, int64_t lines, struct cc_buf *into, struct cc_err *err) {
    const struct vk_kubelet_parts *parts = ctx;
    return !*id ? refuse_static(err) : vk_cocoon_cli_logs(parts->cli, id, lines, into, err);
}

static int console_of(void *ctx, const char *id, char **ret, struct cc_err *err) {
    const struct vk_kubelet_parts *parts = ctx;
    return !*id ? refuse_static(err) : vk_cocoon_cli_console(parts->cli, id, ret, err);
}

static int begin_session(void *ctx, const char *namespace, const char *name, struct vk_entry **ret,
                         struct cc_err *err) {
    return vk_provider_begin_session(((const struct vk_kubelet_parts *)ctx)->provider, namespace, name, ret, err);
}

static enum vk_guest_state guest_state(void *ctx, const char *namespace, const char *name) {
    return vk_provider_guest_state(((const struct vk_kubelet_parts *)ctx)->provider, namespace, name);
}

static bool hibernates_exactly(void *ctx) {
    struct vk_runtime runtime = vk_cocoon_cli_port(((const struct vk_kubelet_parts *)ctx)->cli);
    return vk_runtime_require(&runtime, VK_FEATURE_HIBERNATE, NULL) == 0;
}

struct vk_kubelet_host vk_kubelet_host_of(struct vk_kubelet_parts *parts) {
    static const struct vk_kubelet_host_ops ops = {.all_pods = all_pods,
                                                   .pod = pod_of,
                                                   .vm = vm_of,
                                                   .address = address_of,
                                                   .exec_start = exec_start,
                                                   .vm_logs = vm_logs,
                                                   .console = console_of,
                                                   .begin_session = begin_session,
                                                   .end_session = vk_provider_end_session,
                                                   .guest_state = guest_state,
                                                   .hibernates_exactly = hibernates_exactly};
    return (struct vk_kubelet_host){.ops = &ops, .ctx = parts};
}
