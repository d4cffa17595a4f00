#include "cocoonset/requests/reboot_images.h"

#include <inttypes.h>
#include <string.h>

#include "api/node.h"
#include "base/text.h"
#include "cocoonset/pass/pod_writes.h"
#include "meta/host_loss.h"
#include "meta/mounts.h"

#define PREPARING "Preparing"

/* An agent that is starting may not know its traits yet. */
static bool node_may_prepare(const struct op_reboot_step *step) {
    const struct cc_cache *nodes = step->pass->controller->options.virtual_nodes;
    const struct cc_object *node = nodes ? cc_cache_get(nodes, "", step->main->pod->node_name) : NULL;
    bool may =
        node && (cc_strmap_has(&node->meta.labels, CC_KEY_PREPARES_MOUNTS) || !cc_node_is_ready(cc_node_of(node)));

    cc_object_unref(node);
    return may;
}

/* The token covers the list, because the spec may be edited again during the reboot. */
int op_reboot_prepare_images(struct op_reboot_step *step, struct op_reboot_images *ret, struct cc_err *err) {
    struct op_pass *pass = step->pass;
    const struct cc_pod *pod = step->main->pod;
    const char *mounts = pass->set->agent.vm.mounts, *result = cc_pod_annotation(pod, CC_KEY_PREPARE_RESULT);

    *ret = (struct op_reboot_images){};
    if (cc_text_is_empty(mounts) || !node_may_prepare(step) ||
        cc_text_equal(cc_mounts_canonical(cc_pod_annotation(pod, CC_KEY_MOUNTED), &pass->arena), mounts))
        return 0;
    const char *token = cc_arena_printf(&pass->arena, "%s-%016" PRIx64, step->next.id, cc_text_hash(mounts, 0));
    const char *request = cc_arena_printf(&pass->arena, "%s %s", token, mounts);

    if (cc_text_starts_with(result, token)) {
        ret->error = result[strlen(token)] ? cc_arena_strdup(&pass->arena, result + strlen(token) + 1) : NULL;
        return 0;
    }
    ret->are_pending = true;
    if (!cc_text_equal(step->next.reason, PREPARING)) {
        struct op_reboot_obstacle why = {PREPARING, "the guest keeps running while its node prepares the new images"};

        step->next.undo_vm = ""; /* an undo from before the download would be outdated */
        return op_reboot_store(step, OP_REBOOT_SYNCING, why, NULL, err);
    }
    return cc_text_equal(cc_pod_annotation(pod, CC_KEY_PREPARE_REQUEST), request)
               ? 0
               : op_pass_annotate_pod(pass, step->main, (struct cc_pair){CC_KEY_PREPARE_REQUEST, request}, false, err);
}
