#include "inheritance.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "forks.h"
#include "meta/keys.h"
#include "pools.h"

#define SETS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets"
#define POLICIES_PATH "/apis/networking.k8s.io/v1/namespaces/" SIM_NAMESPACE "/networkpolicies"

/* {snapshot, set, specs: [what the source has had], isSelected, held: {name: uid}}; NULL = no source. */
static json_t *source_of(const struct sim_world *world) {
    return json_object_get(world->forks, "source");
}

void sim_inheritance_follow(struct sim_world *world, const char *snapshot, const char *set) {
    if (!world->forks)
        world->forks = json_object();
    cc_json_set_new(world->forks, "source",
                    json_pack("{s:s, s:s, s:[], s:{}}", "snapshot", snapshot, "set", set, "specs", "held"));
    sim_inheritance_observe(world);
}

void sim_user_select_source(struct sim_world *world, bool on) {
    json_t *source = source_of(world);
    json_t *policy cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:{s:{s:{s:s}}}}", "apiVersion", "networking.k8s.io/v1", "kind", "NetworkPolicy",
                  "metadata", "name", "by-name", "spec", "podSelector", "matchLabels", CC_KEY_SET_NAME,
                  cc_json_text(source, "set"));

    json_object_clear(json_object_get(source, "held"));
    if (!on)
        fake_kube_drop(world->api, "networkpolicies", SIM_NAMESPACE, "by-name");
    cc_json_set_bool(source, "isSelected", on && sim_user_send(world, "POST", POLICIES_PATH, NULL, policy));
}

void sim_inheritance_note_copy(struct sim_world *world, const char *name) {
    json_t *source = source_of(world);

    if (cc_json_bool(source, "isSelected") && !cc_text_equal(name, cc_json_text(source, "set")))
        cc_json_set_text(json_object_get(source, "held"), name, sim_text(sim_set(world, name), "metadata", "uid"));
}

bool sim_user_copy(struct sim_world *world, const char *name, const char *more) {
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'%s'},"
                     "'spec':{%s'copyOf':{'snapshotName':'%s'}}}",
                     name, more, cc_json_text(source_of(world), "snapshot"));
    json_t *set cc_cleanup(cc_json_decref_p) = sim_json(text);

    if (!sim_user_send(world, "POST", SETS_PATH, NULL, set))
        return false;
    sim_forfeit_unwanted(world, name, "its slot is not in the spec");
    sim_inheritance_note_copy(world, name);
    return true;
}

bool sim_is_incomplete(const json_t *set) {
    return cc_json_path(set, "spec", "copyOf", NULL) && !cc_json_path(set, "spec", "agent", NULL);
}

static bool ends_in_time(const json_t *source, const json_t *copy) {
    struct cc_wall limit = {0}, end = {0};

    if (!cc_rfc3339_parse(cc_text_or(cc_json_text(source, "shutdownTime"), ""), &limit))
        return true;
    return cc_rfc3339_parse(cc_text_or(cc_json_text(copy, "shutdownTime"), ""), &end) && end.ns <= limit.ns &&
           cc_text_equal(cc_json_text(source, "shutdownPolicy"), cc_json_text(copy, "shutdownPolicy"));
}

/* What the patch leaves out of the source's spec; NULL = nothing. own: the spec that the user wrote. */
static const char *find_lost(const json_t *source, const json_t *own, const json_t *patch) {
    static const char *const kept[] = {"egress", "denyIngress", "podMetadata"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(kept); i++)
        if (cc_json_member(source, kept[i]) && !cc_json_member(own, kept[i]) &&
            !json_equal(cc_json_member(source, kept[i]), cc_json_member(patch, kept[i])))
            return kept[i];
    return cc_json_member(own, "lifecycle") ||
                   ends_in_time(cc_json_member(source, "lifecycle"), cc_json_member(patch, "lifecycle"))
               ? NULL
               : "lifecycle";
}

bool sim_inheritance_completes(struct sim_world *world, const json_t *set, const json_t *patch) {
    const json_t *source = source_of(world), *specs = cc_json_member(source, "specs");
    const json_t *own = cc_json_member(set, "spec");
    const char *lost = NULL;

    /* The API server refuses this write. */
    if (cc_json_path(patch, "spec", "fork", NULL) && *sim_text(patch, "metadata", "resourceVersion") &&
        !cc_text_equal(sim_text(patch, "metadata", "resourceVersion"), sim_text(set, "metadata", "resourceVersion")))
        return true;
    if (!sim_is_incomplete(set))
        return false;
    if (!cc_text_equal(sim_text(own, "copyOf", "snapshotName"), cc_json_text(source, "snapshot")))
        return true;
    for (size_t i = 0; i < json_array_size(specs); i++)
        if (!(lost = find_lost(json_array_get(specs, i), own, cc_json_member(patch, "spec"))))
            return true;
    if (lost)
        sim_violation(world, "y", "fork %s lacks the %s of its source", sim_text(set, "metadata", "name"), lost);
    return true;
}

/* A set from a backup has a later time limit than its spec says. */
static void note_spec(json_t *specs, const json_t *set) {
    json_t *spec = json_deep_copy(cc_json_member(set, "spec"));

    if (cc_json_path(set, "status", "postponed", NULL))
        json_object_del(spec, "lifecycle");
    if (spec && !json_equal(spec, json_array_get(specs, json_array_size(specs) - 1)))
        cc_json_append_new(specs, cc_take(spec));
    json_decref(spec);
}

void sim_inheritance_observe(struct sim_world *world) {
    json_t *source = source_of(world), *uid;
    const char *name;

    if (!source)
        return;
    if (cc_json_path(sim_snapshot(world, cc_json_text(source, "snapshot")), "status", "members", NULL))
        cc_json_set_bool(source, "isCaptured", true);
    if (!cc_json_bool(source, "isCaptured"))
        note_spec(json_object_get(source, "specs"), sim_set(world, cc_json_text(source, "set")));
    json_object_foreach (json_object_get(source, "held"), name, uid) {
        const json_t *set = sim_set(world, name);
        const char *phase = sim_fork_phase(world, name);

        if (cc_text_equal(sim_text(set, "metadata", "uid"), json_string_value(uid)) &&
            (cc_text_equal(phase, "Replacing") || cc_text_equal(phase, "Completed")) &&
            !cc_json_bool(cc_json_member(set, "spec"), "acceptMissingPolicies"))
            sim_violation(world, "y", "copy %s starts outside a NetworkPolicy that selects its source", name);
    }
}
