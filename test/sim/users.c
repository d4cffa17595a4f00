/* What users can send to the API server, and what they may lose by it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "lost_hosts.h"
#include "meta/keys.h"
#include "mounts.h"
#include "oci/reference.h"
#include "quotas.h"
#include "saves.h"

#define SETS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets"
#define PODS_PATH "/api/v1/namespaces/" SIM_NAMESPACE "/pods"
#define HIBERNATIONS_PATH "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonhibernations"
#define JSON_BYTES_MAX ((size_t)1 << 20)

json_t *sim_json(const char *single_quoted) {
    char *text cc_cleanup(cc_free_p) = cc_xstrdup(single_quoted);
    json_t *json = NULL;
    struct cc_err err = {0};

    for (char *at = text; *at; at++)
        if (*at == '\'')
            *at = '"';
    if (cc_json_parse(text, strlen(text), JSON_BYTES_MAX, &json, &err) != 0) {
        fprintf(stderr, "sim: %s: %s\n", err.msg, single_quoted);
        abort();
    }
    return json;
}

const json_t *sim_set(const struct sim_world *world, const char *name) {
    return fake_kube_get(world->api, "cocoonsets", SIM_NAMESPACE, name);
}

const json_t *sim_pod(const struct sim_world *world, const char *name) {
    return fake_kube_get(world->api, "pods", SIM_NAMESPACE, name);
}

const json_t *sim_hibernation_of(const struct sim_world *world, const char *pod) {
    return fake_kube_get(world->api, "cocoonhibernations", SIM_NAMESPACE, pod);
}

const char *sim_annotation(const json_t *object, const char *key) {
    return cc_text_or(cc_json_text(cc_json_path(object, "metadata", "annotations", NULL), key), "");
}

bool sim_is_deleting(const json_t *object) {
    return cc_json_text(cc_json_member(object, "metadata"), "deletionTimestamp") != NULL;
}

bool sim_is_static_toolbox(const json_t *toolbox) {
    return cc_text_equal(cc_json_text(toolbox, "mode"), "static");
}

/* The managed one ("tb"), or the one that runs elsewhere ("st"). */
bool sim_has_toolbox(const json_t *set, bool is_static) {
    size_t index;
    json_t *toolbox;

    json_array_foreach (cc_json_path(set, "spec", "toolboxes", NULL), index, toolbox)
        if (sim_is_static_toolbox(toolbox) == is_static)
            return true;
    return false;
}

/* --- requests ------------------------------------------------------------------------------------------------------
 */

/* Somebody else was there first: the request is refused, whatever it is. */
static json_t *spoil(const char *method, const json_t *body) {
    json_t *spoilt = body ? json_deep_copy(body) : json_object();

    if (strcmp(method, "DELETE") == 0) {
        cc_json_set_new(spoilt, "preconditions", json_pack("{s:s}", "uid", "that-of-the-one-before"));
        return spoilt;
    }
    json_t *metadata = json_object_get(spoilt, "metadata");
    if (!metadata) {
        metadata = json_object();
        cc_json_set_new(spoilt, "metadata", metadata);
    }
    if (strcmp(method, "POST") == 0)
        cc_json_set_text(metadata, "namespace", "elsewhere");
    else
        cc_json_set_text(metadata, "resourceVersion", "1");
    return spoilt;
}

bool sim_user_send(struct sim_world *world, const char *method, const char *path, const char *type,
                   const json_t *body) {
    json_t *spoilt cc_cleanup(cc_json_decref_p) = world->user_errs ? spoil(method, body) : NULL;
    const json_t *sent = spoilt ? spoilt : body;
    char *text cc_cleanup(cc_free_p) = sent && sim_is_tracing(world) ? cc_json_dump(sent) : NULL;

    if (!spoilt && cc_text_equal(method, "DELETE") && strstr(path, "/cocoonsnapshots/"))
        sim_saves_give_up(world, sim_snapshot(world, strrchr(path, '/') + 1));
    int status =
        sim_quota_refuses(world, method, path) ? 403 : fake_kube_request(world->api, method, path, type, sent, NULL);

    world->user_errs = false;
    sim_saves_observe(world);
    sim_trace(world, "user", "%s %s %s -> %d", method, path, text ? text : "", status);
    return status < 300;
}

/* What the CRD's defaults fill in is written out. */
static char *vm_text(const char *image, const char *os, const struct sim_guests *guests) {
    bool is_clone = sim_is_base(image) || cc_text_starts_with(image, "vk-" SIM_NAMESPACE "-");
    bool is_firecracker = guests->on_firecracker && !is_clone && cc_text_equal(os, "linux");

    return cc_xasprintf("'image':'%s','mode':'%s','os':'%s','backend':'%s'%s", image, is_clone ? "clone" : "run", os,
                        is_firecracker ? "firecracker" : "cloud-hypervisor",
                        guests->has_probe_port ? ",'probePort':2222" : "");
}

char *sim_toolboxes_text(bool managed, bool is_static, const char *image) {
    char *vm cc_cleanup(cc_free_p) = vm_text(image, "linux", &(struct sim_guests){0});
    char *first cc_cleanup(cc_free_p) = managed ? cc_xasprintf("{'name':'tb',%s}", vm) : cc_xstrdup("");

    return cc_xasprintf("[%s%s%s]", first, managed && is_static ? "," : "",
                        is_static ? "{'name':'st','mode':'static','os':'windows','backend':'cloud-hypervisor',"
                                    "'staticIP':'" SIM_STATIC_IP "','staticVMID':'qemu-1','vncPort':5900}"
                                  : "");
}

void sim_forfeit_unwanted(struct sim_world *world, const char *name, const char *why) {
    const json_t *set = sim_set(world, name);
    bool gone = !set || sim_is_deleting(set);
    int64_t replicas = cc_json_int(cc_json_path(set, "spec", "agent", NULL), "replicas", 0);
    bool has_toolbox = sim_has_toolbox(set, false);

    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (strcmp(vm->set, name) != 0)
            continue;
        const char *slot = vm->pod + strlen(name) + 1;
        bool wanted = !gone && (strcmp(slot, "tb") == 0 ? has_toolbox : *slot - '0' <= replicas);
        /* A slot that returns starts anew, whatever it was. */
        if (wanted == vm->is_forfeit)
            sim_ledger_permit(world, vm, wanted ? "its slot returned" : why);
        vm->is_forfeit = !wanted;
    }
}

bool sim_user_create_set(struct sim_world *world, const char *name, const struct sim_set_spec *spec) {
    static const char *const policies[] = {"always", "main-only", "never", "until-deleted"};
    char *vm cc_cleanup(cc_free_p) = vm_text(spec->image, cc_text_or(spec->os, "linux"), &world->guests);
    char *boxes cc_cleanup(cc_free_p) = sim_toolboxes_text(spec->has_toolbox, spec->has_static, spec->image);
    char *pin cc_cleanup(cc_free_p) = spec->node ? cc_xasprintf("'nodeName':'%s',", spec->node) : cc_xstrdup("");
    const char *any_policy = policies[sim_random_below(&world->users_random, CC_ARRAY_LENGTH(policies))];
    char *text cc_cleanup(cc_free_p) = cc_xasprintf(
        "{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','metadata':{'name':'%s','namespace':'%s'},"
        "'spec':{'suspend':false,'snapshotPolicy':'%s','hibernatePolicy':'%s','nodePool':'default',%s%s"
        "'agent':{'replicas':%d,'resources':%s,%s%s},'toolboxes':%s}}",
        name, SIM_NAMESPACE, cc_text_or(spec->policy, any_policy), spec->releases ? "release" : "retain", pin,
        cc_text_or(spec->more, ""), spec->replicas,
        world->memory ? "{'requests':{'cpu':'1','memory':'256Mi'},'limits':{'memory':'1Gi'}}"
                      : "{'requests':{'cpu':'1'}}",
        vm, strstr(vm, "'mode':'run','os':'linux'") ? sim_mounts_of_new_set(world) : "", boxes);
    json_t *set cc_cleanup(cc_json_decref_p) = sim_json(text);
    bool done = sim_user_send(world, "POST", SETS_PATH, NULL, set);

    if (done)
        sim_forfeit_unwanted(world, name, "its slot is not in the spec");
    return done;
}

bool sim_user_patch_set(struct sim_world *world, const char *name, const char *single_quoted_patch) {
    json_t *patch cc_cleanup(cc_json_decref_p) = sim_json(single_quoted_patch);
    char path[128];

    snprintf(path, sizeof path, SETS_PATH "/%s", name);
    bool done = sim_user_send(world, "PATCH", path, "application/merge-patch+json", patch);
    if (done)
        sim_forfeit_unwanted(world, name, "its slot left the spec");
    return done;
}

bool sim_user_delete_set(struct sim_world *world, const char *name) {
    char path[128];

    snprintf(path, sizeof path, SETS_PATH "/%s", name);
    bool done = sim_user_send(world, "DELETE", path, NULL, NULL);
    if (done)
        sim_forfeit_unwanted(world, name, "its set was deleted");
    return done;
}

/* What the owner of a pod gives up by its deletion, as it stands now. */
static void permit_deletion(struct sim_world *world, struct sim_vm *vm, const json_t *pod, bool is_apart_from_main) {
    bool asleep = cc_text_equal(sim_annotation(pod, CC_KEY_HIBERNATE), "true");
    const json_t *node =
        fake_kube_get(world->api, "nodes", "", cc_text_or(cc_json_text(cc_json_member(pod, "spec"), "nodeName"), ""));

    /* A pod that is deleted while its Node is Ready asks for a new guest, whatever has become of the host. */
    if (cc_text_equal(sim_condition(node, "Ready", "status"), "True"))
        vm->lineage.lost_pod[0] = '\0';
    /* Its VM is stopped for a hibernate that is not complete, and runs again if the push fails. */
    if (sim_ledger_has_published_vm(world, vm, pod) || sim_ledger_has_vm_saved_at_shutdown(world, vm, pod))
        sim_ledger_permit(world, vm, "its pod was deleted before it had hibernated");
    /* Awake is what has a VM. Without a registry a sub-agent's local snapshot goes with a pod that is not hibernated.
     */
    if (sim_ledger_is_live(world, vm->name) || (vm->is_sub_agent && !asleep && !world->has_registry))
        sim_ledger_permit(world, vm, "its pod was deleted while awake");
    /* Without a registry only the main is brought back to the node that has its snapshot. */
    if (!world->has_registry && (is_apart_from_main || cc_text_equal(vm->pod + strlen(vm->set), "-tb")))
        sim_ledger_permit(world, vm, "its pod was deleted, and no registry has its snapshot");
}

void sim_permit_deletion(struct sim_world *world, struct sim_vm *vm, const json_t *pod) {
    permit_deletion(world, vm, pod, sim_is_apart_from_main(world, vm));
}

void sim_note_forced(struct sim_world *world, const char *pod, const char *node_name) {
    for (struct sim_daemon *node = world->nodes; node < world->nodes + world->node_count; node++) {
        if (!cc_text_equal(node->name, node_name))
            continue;
        if (!node->forced)
            node->forced = json_object();
        cc_json_set_new(node->forced, pod, json_true());
    }
}

bool sim_was_forced_on(const struct sim_daemon *node, const char *pod) {
    return json_object_get(node->forced, pod) != NULL;
}

bool sim_may_have_stray(const struct sim_daemon *node, const char *pod) {
    return node->starts > 1 && sim_was_forced_on(node, pod);
}

static bool delete_pod(struct sim_world *world, const char *name, bool by_force) {
    struct sim_vm *vm = sim_ledger_of_pod(world, name);
    json_t *pod cc_cleanup(cc_json_decref_p) = json_incref((json_t *)sim_pod(world, name));
    json_t *options cc_cleanup(cc_json_decref_p) = by_force ? sim_json("{'gracePeriodSeconds':0}") : NULL;
    char path[128];

    snprintf(path, sizeof path, PODS_PATH "/%s", name);
    bool is_apart = vm && sim_is_apart_from_main(world, vm);
    bool done = sim_user_send(world, "DELETE", path, NULL, options);
    const char *node = cc_json_text(cc_json_member(pod, "spec"), "nodeName");
    if (done && by_force)
        sim_note_forced(world, name, node);
    if (!done || !vm || !pod)
        return done;
    permit_deletion(world, vm, pod, is_apart);
    if (by_force)
        sim_ledger_disown(world, vm, node);
    return true;
}

void sim_user_give_up_pod(struct sim_world *world, const char *name) {
    struct sim_vm *vm = sim_ledger_of_pod(world, name);
    const json_t *pod = sim_pod(world, name);
    const char *node = cc_json_text(cc_json_member(pod, "spec"), "nodeName");
    bool is_protected = sim_named_is_protected(world, vm);

    sim_note_forced(world, name, node);
    permit_deletion(world, vm, pod, sim_is_apart_from_main(world, vm));
    sim_ledger_disown(world, vm, node);
    if (is_protected)
        sim_named_note_node_loss(vm, pod);
}

bool sim_user_delete_pod(struct sim_world *world, const char *name) {
    return delete_pod(world, name, false);
}

bool sim_user_force_pod(struct sim_world *world, const char *name) {
    return delete_pod(world, name, true);
}

bool sim_user_delete_node(struct sim_world *world, const char *name) {
    char path[128];

    snprintf(path, sizeof path, "/api/v1/nodes/%s", name);
    return sim_user_send(world, "DELETE", path, NULL, NULL);
}

bool sim_asks_to_remove_stray(const json_t *pod) {
    const char *message = cc_json_text(cc_json_member(pod, "status"), "message");

    return message && strstr(message, "remove the one that is not the guest");
}

void sim_user_remove_strays(struct sim_world *world) {
    for (const struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        if (!sim_asks_to_remove_stray(sim_pod(world, vm->pod)))
            continue;
        for (size_t i = 0; i < world->node_count; i++) {
            if (!vm->is_stray[i] || !fake_host_has_vm(world->hosts[i], vm->name))
                continue;
            /* A node that knows the VM's set must need no help. */
            if (world->has_registry && cc_json_path(world->nodes[i].owner_journal, "owners", vm->name, "setUID", NULL))
                continue;
            sim_trace(world, "user", "vm rm %s on node-%zu", vm->name, i);
            fake_host_lose_vm(world->hosts[i], vm->name, true);
        }
    }
}

/* The registry lost blobs of a push, and the guest was lost before its node could push again. */
static bool has_only_a_damaged_snapshot(struct sim_world *world, const struct sim_vm *vm, const char *tag) {
    const char *digest = cc_memory_registry_tag(world->store, vm->name, tag);

    return vm->may_lose && sim_ledger_tag_value(world, vm->name) == 0 && !sim_ledger_is_live(world, vm->name) &&
           digest && (cc_text_equal(digest, vm->damaged) || cc_text_equal(digest, vm->damaged_latest));
}

void sim_user_discard_stranded(struct sim_world *world) {
    for (struct sim_vm *vm = world->vms; vm; vm = vm->next) {
        const json_t *pod = sim_pod(world, vm->pod);
        json_t *patch cc_cleanup(cc_json_decref_p) = NULL;
        char path[160];

        if (!vm->is_sub_agent && !vm->may_lose)
            continue;
        bool is_damaged = has_only_a_damaged_snapshot(world, vm, CC_TAG_HIBERNATE);

        /* The remedy that a set from a backup names. */
        if (has_only_a_damaged_snapshot(world, vm, CC_TAG_LATEST) &&
            strstr(cc_text_or(sim_condition(sim_set(world, vm->set), "Progressing", "message"), ""),
                   "delete it in the registry"))
            cc_memory_registry_drop_tag(world->store, vm->name, CC_TAG_LATEST);
        if (is_damaged && !pod && sim_is_deleting(sim_set(world, vm->set)))
            sim_user_patch_set(world, vm->set, "{'spec':{'snapshotPolicy':'never'}}");
        if (!strstr(sim_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE),
                    is_damaged ? "is missing in the registry" : "no puller configured") ||
            *sim_annotation(pod, CC_KEY_DISCARD_SNAPSHOT))
            continue;
        patch = sim_json("{'metadata':{'annotations':{'" CC_KEY_DISCARD_SNAPSHOT "':'true'}}}");
        snprintf(path, sizeof(path), PODS_PATH "/%s", vm->pod);
        sim_ledger_permit(world, vm, "its user discarded its snapshot");
        (void)sim_user_send(world, "PATCH", path, "application/merge-patch+json", patch);
    }
}

bool sim_user_create_pod(struct sim_world *world, const char *single_quoted) {
    json_t *pod cc_cleanup(cc_json_decref_p) = sim_json(single_quoted);

    return sim_user_send(world, "POST", PODS_PATH, NULL, pod);
}

/* CocoonHibernations are named after their pods. */
bool sim_user_hibernate(struct sim_world *world, const char *pod, const char *desire) {
    const json_t *present = sim_hibernation_of(world, pod);
    char path[160];
    char *text cc_cleanup(cc_free_p) =
        present ? cc_xasprintf("{'spec':{'desire':'%s'}}", desire)
                : cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonHibernation','metadata':"
                               "{'name':'%s','namespace':'%s'},'spec':{'podRef':{'name':'%s'},'desire':'%s'}}",
                               pod, SIM_NAMESPACE, pod, desire);
    json_t *body cc_cleanup(cc_json_decref_p) = sim_json(text);

    snprintf(path, sizeof path, HIBERNATIONS_PATH "/%s", pod);
    return present ? sim_user_send(world, "PATCH", path, "application/merge-patch+json", body)
                   : sim_user_send(world, "POST", HIBERNATIONS_PATH, NULL, body);
}

bool sim_user_delete_hibernation(struct sim_world *world, const char *pod) {
    char path[160];

    snprintf(path, sizeof path, HIBERNATIONS_PATH "/%s", pod);
    return sim_user_send(world, "DELETE", path, NULL, NULL);
}
