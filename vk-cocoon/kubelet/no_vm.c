#include "kubelet/no_vm.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kubelet/respond.h"
#include "kubelet/upgrade.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"

/* The pod does not show whether its set or a CocoonHibernation has asked for the hibernation. */
const char *vk_no_vm_wake_hint(const struct cc_pod *pod, struct cc_arena *arena) {
    const struct cc_object_meta *meta = &pod->base.meta;
    const char *set = cc_owner_set(meta);

    if (!cc_pod_is_hibernating(pod))
        return NULL;
    const char *for_pod =
        cc_arena_printf(arena, "`kubectl cocoon hibernate --wake -n %s %s`", meta->namespace, meta->name);

    if (!cc_name_is_dns1123_subdomain(set)) /* an owner's name can be any text, and users paste this command */
        return cc_arena_printf(arena, "wake it with %s", for_pod);
    return cc_arena_printf(arena, "wake it with `kubectl cocoon wake -n %s %s`, or with %s if it was hibernated alone",
                           meta->namespace, set, for_pod);
}

int vk_no_vm_error(const struct vk_kubelet_host *host, const char *namespace, const char *name, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_pod *pod = host->ops->pod(host->ctx, namespace, name);
    const char *hint = pod ? vk_no_vm_wake_hint(pod, &arena) : NULL;

    cc_pod_unref(pod);
    if (hint)
        return cc_err_set(err, CC_CONFLICT, "pod %s/%s is suspended and has no live VM; %s", namespace, name, hint);
    return cc_err_set(err, CC_NOT_FOUND,
                      "pod %s/%s has no live VM; wait until it is Ready, or see why not with `kubectl describe pod -n "
                      "%s %s`",
                      namespace, name, namespace, name);
}

bool vk_no_vm_refuse_upgrade(const struct vk_kubelet_host *host, const char *namespace, const char *name,
                             const struct cc_http_server_request *request, struct cc_http_server_response *response) {
    const struct vk_vm *vm = host->ops->vm(host->ctx, namespace, name);
    struct cc_err why = {0};
    bool is_refused =
        !vm && vk_upgrade_asks_for(request, "SPDY/3.1") && vk_no_vm_error(host, namespace, name, &why) == CC_CONFLICT;

    vk_vm_unref(vm);
    if (!is_refused)
        return false;
    json_t *status cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:i}", "apiVersion", "v1", "kind", "Status", "status", "Failure", "reason",
                  "Conflict", "message", why.msg, "code", 409);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(status);

    vk_respond_text(response, 409, text);
    response->content_type = "application/json";
    return true;
}
