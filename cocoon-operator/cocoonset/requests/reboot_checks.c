/* Before it accepts a reboot, the operator compares the sizes with the runtime's limits and each Node's allocatable
 * resources, and creates the new pod as a dry run. In a namespace with a ResourceQuota, the operator computes the
 * result from the quotas without scopes and from the maxima and ratios of the LimitRanges. Any other refusal there is
 * found only in the stage Booting, and the guest resumes. */
#include "cocoonset/requests/reboot_checks.h"

#include "api/node.h"
#include "api/pod_requests.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"
#include "cocoonset/act/pod_size.h"
#include "cocoonset/memory/memory.h"
#include "cocoonset/pass/host_search.h"
#include "meta/host_loss.h"
#include "meta/memory_pressure.h"
#include "meta/pod_factory.h"
#include "meta/traits.h"
#include "plan/edit.h"
#include "pods/live.h"

#define MIB (INT64_C(1) << 20)

static int refuse(struct op_reboot_obstacle *ret, const char *reason, const char *message) {
    *ret = (struct op_reboot_obstacle){reason, message};
    return 0;
}

static const char *main_name(struct op_pass *pass) {
    return cc_agent_pod_name(op_pass_set_name(pass), 0, &pass->arena);
}

/* --- support ------------------------------------------------------------------------------------------------------ */

/* The cache may not show a change of the runtime yet, and an agent that is starting may not know its traits. */
CC_YIELDS static int check_node(struct op_pass *pass, const char *name, struct op_reboot_obstacle *ret,
                                struct cc_err *err) {
    const struct cc_object *node;
    int rc = op_read_live(pass->controller->options.kube,
                          &(struct cc_kube_ref){.resource = &cc_node_resource, .name = name}, &node, err);

    bool lacks_trait = node && !cc_strmap_has(&node->meta.labels, CC_KEY_BOOTS_DISKS);

    if (lacks_trait && !cc_node_is_ready(cc_node_of(node)))
        rc = cc_err_set(err, CC_UNAVAILABLE, "node %s is not Ready", name);
    else if (lacks_trait)
        refuse(ret, OP_REBOOT_UNSUPPORTED,
               cc_arena_printf(&pass->arena, "node %s lacks the label " CC_KEY_BOOTS_DISKS ", as with the cocoon CLI",
                               name));
    cc_object_unref(node);
    return rc;
}

CC_YIELDS static int check_snapshot(struct op_pass *pass, struct op_reboot_obstacle *ret, struct cc_err *err) {
    const char *pod_name = main_name(pass);
    struct op_source_facts facts = {.image = pass->set->agent.image};
    struct op_choice choice;
    int rc = op_memory_look_up(pass, pod_name, op_pass_vm_name(pass, pod_name), facts, &choice, err);

    if (rc == 0 && choice.source != OP_SOURCE_TAG && choice.source != OP_SOURCE_RECORDED)
        return refuse(ret, "NoGuest", "the main agent has neither a VM nor a snapshot of its image");
    if (rc == 0 && cc_text_starts_with(cc_text_or(choice.stored->platform, ""), CC_TRAIT_CLI))
        return refuse(ret, OP_REBOOT_UNSUPPORTED, "its snapshot was made by the cocoon CLI");
    return rc;
}

int op_reboot_check_support(struct op_pass *pass, struct op_reboot_obstacle *ret, struct cc_err *err) {
    const struct cc_pod *pod = pass->pods.main ? pass->pods.main->pod : NULL;
    const struct cc_pod *leaving = NULL;
    struct op_view view = op_pass_view(pass);

    *ret = (struct op_reboot_obstacle){0};
    if (!pod && op_pass_is_pod_terminating(pass, main_name(pass)) &&
        op_pass_find_pod(pass, main_name(pass), true, &leaving, err) != 0)
        return err->code;
    if (op_reboot_obstacle_of_set(&view))
        return refuse(ret, OP_REBOOT_UNSUPPORTED, op_reboot_obstacle_of_set(&view));
    if (!pass->controller->options.virtual_nodes)
        return refuse(ret, OP_REBOOT_UNSUPPORTED, "the operator does not watch Nodes");
    if (!pod && leaving && !cc_pod_is_hibernated_by_eviction(leaving))
        return refuse(ret, "PodTerminating", "the main agent's pod is being deleted; try again when its next pod runs");
    /* Its node saves an evicted guest, and the reboot waits for the resume. */
    pod = pod ? pod : leaving;
    if (!pod && cc_strlist_has(&pass->postponed_pods, main_name(pass)))
        return refuse(ret, "FailingOver", "the guest is failing over; try again when its next pod runs");
    int rc = pod && *pod->node_name ? check_node(pass, pod->node_name, ret, err) : 0;

    if (rc != 0 || ret->reason)
        return rc;
    if (op_obstacle_to_mounts(pass->set, pod))
        return refuse(ret, OP_REBOOT_UNSUPPORTED, op_obstacle_to_mounts(pass->set, pod));
    if (!op_memory_is_on(pass))
        return refuse(ret, "NoClusterID", "the operator cannot read the cluster's id; give it the rights of the chart");
    if (pod && cc_pod_is_paused_for_memory(pod))
        return refuse(ret, CC_REASON_MEMORY_PRESSURE,
                      "the guest cannot sync its files, because its host has paused it for lack of memory; try again "
                      "when it runs, or suspend the set first");
    return pod && op_pod_may_have_run(pod) ? 0 : check_snapshot(pass, ret, err);
}

/* --- sizes -------------------------------------------------------------------------------------------------------- */

static struct op_demand demand_of(const char *resource, struct cc_compute compute) {
    return (struct op_demand){resource, cc_amount_of(resource, cc_text_or(compute.request, compute.limit)),
                              cc_amount_of(resource, compute.limit)};
}

static int64_t most_of(struct op_demand demand) {
    return demand.limit > demand.request ? demand.limit : demand.request;
}

static bool is_within_runtime(const struct op_demand demands[OP_DEMANDS]) {
    int64_t memory = most_of(demands[1]);

    return most_of(demands[0]) <= 255000 && (memory == 0 || memory >= 512 * MIB) && memory <= (512 * MIB) << 10 &&
           demands[2].limit <= MIB << 20;
}

/* A quota counts the present pod against the dry run, so its refusal says nothing while there is one. */
CC_YIELDS static int check_namespace(struct op_pass *pass, const json_t *pod,
                                     const struct op_demand demands[OP_DEMANDS], struct op_reboot_obstacle *ret,
                                     struct cc_err *err) {
    const struct cc_kube *kube = pass->controller->options.kube;
    struct cc_kube_ref ref = op_pass_ref(pass, &cc_pod_resource, main_name(pass));
    struct op_replacement verdict = {0};
    const struct cc_pod *present;
    int rc = op_pass_find_pod(pass, ref.name, false, &present, err);

    if (rc == 0 && present)
        rc = op_replacement_check(kube, present, demands, &pass->arena, &verdict, err);
    if (rc != 0 || verdict.refusal)
        return rc != 0 ? rc : refuse(ret, "Forbidden", verdict.refusal);
    rc = cc_kube_create_dry_run(kube, &ref, pod, err);
    if (rc == 0 || rc == CC_EXISTS || (err->status == 403 && verdict.has_quota))
        return 0;
    return err->status == 403 || rc == CC_INVALID ? refuse(ret, "Forbidden", cc_arena_strdup(&pass->arena, err->msg))
                                                  : rc;
}

int op_reboot_check_sizes(struct op_pass *pass, struct op_sizes present, struct op_sizes wanted, bool boots,
                          struct op_reboot_obstacle *ret, struct cc_err *err) {
    const struct op_demand demands[OP_DEMANDS] = {
        demand_of("cpu", wanted.cpu), demand_of("memory", wanted.memory),
        demand_of("ephemeral-storage", (struct cc_compute){wanted.storage, ""})};
    const struct cc_cocoonset set = op_set_with_sizes(pass->set, wanted, &pass->arena);
    json_t *pod cc_cleanup(cc_json_decref_p) = NULL;

    if (op_disk_bytes(wanted) < op_disk_bytes(present))
        return refuse(ret, "SmallerDisk",
                      cc_arena_printf(&pass->arena, "a disk cannot shrink; storage must be at least %s",
                                      cc_quantity_format_bytes(op_disk_bytes(present), &pass->arena)));
    if (!is_within_runtime(demands))
        return refuse(ret, "InvalidSize",
                      "a guest can have up to 255 CPUs, 512Mi to 512Gi of memory, and up to 1Ti of storage");
    if (cc_build_agent_pod(&set, 0, NULL, &pod, err) != 0)
        return refuse(ret, "InvalidSize", cc_arena_strdup(&pass->arena, err->msg));
    const char *lack = NULL;

    if (boots)
        cc_json_set_text(cc_json_path(pod, "spec", "nodeSelector", NULL), CC_KEY_BOOTS_DISKS, "true");
    if (pass->controller->options.virtual_nodes && op_find_lack_of_host(pass, pod, demands, &lack, err) != 0)
        return err->code;
    if (lack)
        return refuse(ret, "NoHost", lack);
    int rc =
        op_pod_size_apply(pass, &set.agent.vm.resources, &(struct op_tag){.size = cc_guest_size_make(0, 0)}, pod, err);

    /* A quota refuses a container without resources, and admission may reject spec.resources. */
    cc_pod_move_size_to_container(pod);
    return rc != 0 ? rc : check_namespace(pass, pod, demands, ret, err);
}
