#include "provider/ops/source_access.h"

#include "provider/host/tenants.h"
#include "provider/publish/events.h"
#include "provider/state/access.h"
#include "runtime/image_name.h"

static int check_fork(struct vk_op *op, struct cc_err *err) {
    bool is_own = false;
    int rc = vk_tenant_has_source(op->provider, op->pod, op->spec.fork_from, &is_own, err);

    if (rc != 0 || is_own)
        return rc;
    return cc_err_set(err, CC_DENIED,
                      "annotation " CC_KEY_FORK_FROM ": %.63s is not a VM name of namespace %s; the operator sets it "
                      "for sub-agents, and an administrator can list other VMs in VK_ALLOWED_VM_NAMES",
                      op->spec.fork_from, op->entry->namespace);
}

/* A stored guest always resumes. Without a name it keeps the network of its snapshot, so an edit gains nothing. */
static int check_network(struct vk_op *op, enum vk_path path, struct cc_err *err) {
    if (vk_access_grants_network(&op->provider->options.grants, op->entry->namespace, op->spec.network))
        return 0;
    if (path != VK_PATH_RESTORE)
        return cc_err_set(err, CC_DENIED,
                          "network %.63s is not allowed for namespace %s; an administrator can list it in "
                          "node.allowed.networks (VK_ALLOWED_NETWORKS)",
                          op->spec.network, op->entry->namespace);
    /* Event NetworkNotAllowed (Warning, Pod): A guest resumes on its snapshot's network, because
     * `node.allowed.networks` lacks its own. */
    vk_event_warn(op->provider, op->pod, "NetworkNotAllowed",
                  "network %.63s is not allowed for namespace %s, so the guest keeps that of its snapshot; an "
                  "administrator can list it in node.allowed.networks",
                  op->spec.network, op->entry->namespace);
    op->spec.network = "";
    return 0;
}

static int check_reserved(const char *image, struct cc_err *err) {
    if (!vk_image_is_reserved(image))
        return 0;
    return cc_err_set(err, CC_DENIED,
                      "image %.200s: that name is reserved for prepared images; name the container image instead",
                      image);
}

int vk_source_check_image(struct vk_op *op, const char *image, struct cc_err *err) {
    if (check_reserved(image, err) != 0 ||
        vk_access_check_image(&op->provider->options.grants, op->entry->namespace, image, err) != 0)
        return err->code;
    /* The registry's response would tell whether that guest exists. */
    if (vk_name_is_hashed(vk_name_of_snapshot(image, &op->arena)))
        return cc_err_set(err, CC_DENIED, "image %.200s names a guest's snapshot; use mode=clone instead of mode=run",
                          image);
    return 0;
}

int vk_source_check(struct vk_op *op, enum vk_path path, const char *directory, struct cc_err *err) {
    const struct vk_grants *grants = &op->provider->options.grants;
    const char *namespace = op->entry->namespace;

    if (check_network(op, path, err) != 0)
        return err->code;
    if (path == VK_PATH_FROM_DIR && !vk_access_grants_directory(grants, namespace, directory))
        return cc_err_set(err, CC_DENIED,
                          "annotation " CC_KEY_CLONE_FROM_DIR ": %.200s is not allowed for namespace %s; an "
                          "administrator can list it in VK_ALLOWED_DIRECTORIES",
                          directory, namespace);
    if (path != VK_PATH_RESTORE && json_object_get(op->provider->copies.full, namespace))
        return cc_err_set(err, CC_LIMIT,
                          "namespace %s has too many local snapshots on node %s that no registry is known to have; "
                          "resume those guests, or ask an administrator to remove them or raise VK_LOCAL_COPIES_MIB",
                          namespace, op->provider->options.node_name);
    if (path == VK_PATH_RUN)
        return vk_source_check_image(op, op->spec.image, err);
    if (path != VK_PATH_RESTORE && check_reserved(op->spec.image, err) != 0)
        return err->code;
    return path == VK_PATH_FORK ? check_fork(op, err) : 0;
}
