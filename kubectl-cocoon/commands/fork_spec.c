#include "commands/fork_spec.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/vm_name.h"
#include "oci/encryption.h"
#include "oci/reference.h"

static const json_t *find_toolbox(const json_t *spec, const char *set, const char *pod_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *toolboxes = cc_json_member(spec, "toolboxes");
    const json_t *toolbox;
    size_t i;

    json_array_foreach (toolboxes, i, toolbox) {
        if (cc_text_equal(cc_toolbox_pod_name(set, cc_text_or(cc_json_text(toolbox, "name"), ""), &arena), pod_name))
            return toolbox;
    }
    return NULL;
}

/* New reference. It takes nothing from the agent, whose envFrom and ServiceAccount a toolbox never had. */
static json_t *agent_of_toolbox(const json_t *toolbox) {
    static const char *const toolbox_only[] = {"name", "staticIP", "staticVMID", "vncPort"};
    json_t *agent = json_deep_copy(toolbox);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(toolbox_only); i++)
        json_object_del(agent, toolbox_only[i]);
    /* An agent's default is clone. */
    cc_json_set_text(agent, "mode", cc_text_equal(cc_json_text(toolbox, "mode"), "clone") ? "clone" : "run");
    return agent;
}

static bool is_agent_pod(const char *set, const char *pod_name) {
    int64_t slot = 0;

    return cc_text_starts_with(pod_name, set) && pod_name[strlen(set)] == '-' &&
           cc_parse_int64(pod_name + strlen(set) + 1, 0, INT32_MAX, &slot);
}

/* New reference. For a toolbox that has left the spec, whose size the operator has recorded as the agent's. */
static json_t *agent_of_removed_toolbox(const json_t *agent) {
    return json_pack("{s:s, s:O*, s:O*}", "mode", "run", "resources", cc_json_member(agent, "resources"), "storage",
                     cc_json_member(agent, "storage"));
}

static void make_main(json_t *spec, const char *source_set, const struct cc_snapshot_member *member) {
    const json_t *toolbox = find_toolbox(spec, source_set, member->pod_name);

    if (toolbox)
        cc_json_set_new(spec, "agent", agent_of_toolbox(toolbox));
    else if (!is_agent_pod(source_set, member->pod_name))
        cc_json_set_new(spec, "agent", agent_of_removed_toolbox(cc_json_member(spec, "agent")));
    if (json_array_size(cc_json_member(spec, "toolboxes")) > 0)
        json_object_del(spec, "toolboxes");
    json_t *agent = cc_json_member(spec, "agent");
    cc_json_set_int(agent, "replicas", 0);
    if (!cc_text_starts_with(member->image, CC_IMAGE_HASH_PREFIX))
        cc_json_set_text_nonempty(agent, "image", member->image);
    /* The spec may have been edited to mode clone since, which admits no such image. */
    if (cc_json_text(agent, "image") && !cc_ref_is_relative(cc_json_text(agent, "image")))
        cc_json_set_text(agent, "mode", "run");
    cc_json_set_text_nonempty(agent, "os", member->os);
    cc_json_set_text_nonempty(agent, "backend", member->backend);
    cc_json_set_text_nonempty(spec, "snapshotCompatibilityClass", member->snapshot_class);
}

/* In a set with the name of the snapshot's own, the operator returns each VM to the pod that it came from. */
static bool becomes_main(const struct cc_cocoonsnapshot_status *status, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    return status->member_count == 1 &&
           (!cc_text_equal(status->set_name, name) ||
            cc_text_equal(status->members[0].pod_name, cc_agent_pod_name(name, 0, &arena)));
}

json_t *kc_fork_spec(const json_t *template_spec, const struct cc_cocoonsnapshot *snapshot, const char *name,
                     const char *node) {
    json_t *spec = json_deep_copy(template_spec);

    cc_json_set_text_nonempty(spec, "nodeName", node);
    if (becomes_main(&snapshot->status, name))
        make_main(spec, snapshot->status.set_name, &snapshot->status.members[0]);
    return spec;
}
