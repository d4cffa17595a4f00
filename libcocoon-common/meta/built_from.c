#include "meta/built_from.h"

#include <stddef.h>
#include <string.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"

#define NO_DIRECT_IO "noDirectIO"

static const struct {
    const char *key;
    size_t offset;
} FIELDS[] = {
    {"image", offsetof(struct cc_built_from, vm.image)},
    {"mode", offsetof(struct cc_built_from, vm.mode)},
    {"os", offsetof(struct cc_built_from, vm.os)},
    {"backend", offsetof(struct cc_built_from, vm.backend)},
    {"storage", offsetof(struct cc_built_from, vm.storage)},
    {"network", offsetof(struct cc_built_from, vm.network)},
    {"cpuLimit", offsetof(struct cc_built_from, cpu.limit)},
    {"cpuRequest", offsetof(struct cc_built_from, cpu.request)},
    {"memoryLimit", offsetof(struct cc_built_from, memory.limit)},
    {"memoryRequest", offsetof(struct cc_built_from, memory.request)},
    {"serviceAccountName", offsetof(struct cc_built_from, service_account)},
    {"envFrom", offsetof(struct cc_built_from, env_from)},
    {"env", offsetof(struct cc_built_from, env)},
    {"nodePool", offsetof(struct cc_built_from, pool)},
    {"class", offsetof(struct cc_built_from, snapshot_class)},
};

static const char *digest_of_list(const char *canonical, struct cc_arena *arena) {
    char digest[CC_DIGEST_BYTES];

    if (cc_text_is_empty(canonical) || cc_text_equal(canonical, "[]"))
        return "";
    cc_digest_of(canonical, strlen(canonical), digest);
    return cc_arena_strdup(arena, digest);
}

/* expandEnv changes the values, so it counts as an edit of env. */
static const char *digest_of_env(const struct cc_agent_spec *agent, struct cc_arena *arena) {
    return digest_of_list(agent->expands_env ? cc_arena_printf(arena, "expanded %s", agent->env) : agent->env, arena);
}

static struct cc_compute compute_of(const struct cc_resources *resources, const char *name) {
    return (struct cc_compute){.limit = cc_text_or(cc_resource_get(&resources->limits, name), ""),
                               .request = cc_text_or(cc_resource_get(&resources->requests, name), "")};
}

int cc_built_from_spec(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, struct cc_arena *arena,
                       struct cc_built_from *ret, struct cc_err *err) {
    const struct cc_resources *resources = toolbox ? &toolbox->vm.resources : &set->agent.vm.resources;

    *ret = (struct cc_built_from){
        .cpu = compute_of(resources, "cpu"),
        .memory = compute_of(resources, "memory"),
        .service_account = cc_text_or(toolbox ? "" : set->agent.service_account, "default"),
        .env_from = digest_of_list(toolbox ? "" : set->agent.env_from, arena),
        .env = toolbox ? "" : digest_of_env(&set->agent, arena),
        .pool = cc_text_or(set->node_pool, CC_DEFAULT_POOL),
        .snapshot_class = cc_text_or(set->snapshot_class, ""),
    };
    return toolbox ? cc_vm_spec_of_toolbox(set, toolbox, "", arena, &ret->vm, err)
                   : cc_vm_spec_of_agent(set, "", "", arena, &ret->vm, err);
}

/* The container's own env does not count: admission adds to it, also in pods from before the field existed. */
static const char *recorded_env(const struct cc_pod *pod, struct cc_arena *arena) {
    const char *record = cc_pod_annotation(pod, CC_KEY_BUILT_FROM);
    struct cc_built_from recorded = {.env = ""};

    if (strstr(record, "\"env\""))
        cc_built_from_parse(record, arena, &recorded);
    return recorded.env;
}

void cc_built_from_pod(const struct cc_pod *pod, struct cc_arena *arena, struct cc_built_from *ret) {
    static const struct cc_container NONE = {0};
    const struct cc_container *container = cc_pod_agent_container(pod) ? cc_pod_agent_container(pod) : &NONE;

    *ret = (struct cc_built_from){
        .cpu = compute_of(&container->resources, "cpu"),
        .memory = compute_of(&container->resources, "memory"),
        .service_account = cc_text_or(pod->service_account, "default"),
        .env_from = digest_of_list(container->env_from, arena),
        .env = recorded_env(pod, arena),
        .pool = cc_pod_pool(pod),
        .snapshot_class = cc_strmap_text(&pod->node_selector, CC_KEY_SNAPSHOT_CPU_CLASS),
    };
    cc_vm_spec_parse(&pod->base.meta.annotations, &ret->vm);
}

bool cc_built_from_parse(const char *text, struct cc_arena *arena, struct cc_built_from *into) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_text_is_empty(text) || cc_json_parse(text, strlen(text), CC_BUILT_FROM_BYTES_MAX, &object, NULL) != 0 ||
        cc_text_is_empty(cc_json_text(object, "mode")))
        return false;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(FIELDS); i++)
        *(const char **)((char *)into + FIELDS[i].offset) =
            cc_arena_strdup(arena, cc_text_or(cc_json_text(object, FIELDS[i].key), ""));
    into->vm.no_direct_io = cc_json_bool(object, NO_DIRECT_IO);
    return true;
}

const char *cc_built_from_encode(const struct cc_built_from *built, struct cc_arena *arena) {
    json_t *object cc_cleanup(cc_json_decref_p) = json_object();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(FIELDS); i++)
        cc_json_set_text_nonempty(object, FIELDS[i].key,
                                  *(const char *const *)((const char *)built + FIELDS[i].offset));
    if (built->vm.no_direct_io)
        cc_json_set_bool(object, NO_DIRECT_IO, true);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(object);
    return cc_arena_strdup(arena, text);
}
