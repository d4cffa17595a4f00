#include "self_test.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "copies.h"
#include "domains.h"
#include "fencing.h"
#include "local_copies.h"
#include "meta/deferred_check.h"
#include "meta/keys.h"
#include "mounts.h"
#include "oci/media_types.h"
#include "oci/reference.h"
#include "pools.h"
#include "reboots.h"
#include "returns.h"
#include "scenarios.h"
#include "sim.h"
#include "support/node/fake_host_internal.h"

#define MAIN_VM "a-0"

/* --- what the stories need ------------------------------------------------------------------------------------------
 */

static struct sim_vm *vm_of(struct sim_world *world, const char *pod) {
    return sim_ledger_of_pod(world, pod);
}

static size_t host_of(struct sim_world *world, const char *pod) {
    const char *node = story_node_of(world, pod);

    for (size_t i = 0; i < world->node_count; i++)
        if (strcmp(world->nodes[i].name, node) == 0)
            return i;
    return 0;
}

static struct sim_daemon *node_of(struct sim_world *world, const char *pod) {
    return &world->nodes[host_of(world, pod)];
}

static void one_main(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.replicas = 0});
}

static void one_main_asleep(struct sim_world *world) {
    one_main(world);
    story_suspend(world, true);
    story_settle(world);
}

static void latest_in_plain_text(struct sim_world *world) {
    world->encrypts = true;
    sim_check_manifest(&world->operators[0], "vm", CC_TAG_LATEST, CC_TYPE_SNAPSHOT_CONFIG);
}

static void lost_vm_removed_unsaved(struct sim_world *world) {
    json_decref(world->nodes[0].owner_journal);
    world->nodes[0].owner_journal = sim_json("{'lost':{'ID':{'state':'Saving','vmName':'vm'}}}");
    sim_returns_check_remove(&world->nodes[0], "ID", 1);
}

static void deferred_without_a_check(struct sim_world *world) {
    sim_local_copies_before_put(&world->nodes[0], "vm", CC_TAG_HIBERNATE, CC_ANNOTATION_DEFERRED_CHECK);
}

CC_YIELDS static void damaged_pack_is_reused(struct sim_world *world) {
    char *pack cc_cleanup(cc_free_p) = cc_xstrdup(cc_memory_registry_put_blob(world->store, "vm", "pack", 4));

    world->pack_trust_ms = 1000;
    cc_memory_registry_damage_blob(world->store, "vm", pack, 0);
    sim_copies_note_damage(world, "vm", pack);
    for (int copy = 0; copy < 3; copy++) {
        char *manifest cc_cleanup(cc_free_p) = cc_xasprintf("%d %s", copy, pack);

        sim_copies_before_put(&world->nodes[0], "vm", CC_TAG_BASE, manifest);
        sim_sleep(world, 2 * world->pack_trust_ms);
    }
}

static void deleted_snapshot_is_cached(struct sim_world *world) {
    static const char name[] = "vk-pulled-0123456789abcdef0123456789abcdef";

    one_main(world);
    fake_host_add_snapshot(world->hosts[0], &(struct fake_snapshot_spec){.name = name, .memory = 1});
    sim_local_copies_note_save(&world->nodes[0], name);
    sim_await_rest(world, 1000);
}

static void ready_snapshot_is_gone(struct sim_world *world) {
    one_main(world);
    sim_user_snapshot(world, "s", "CocoonSet", "a", 0);
    story_settle(world);
    cc_memory_registry_drop_tag(world->store, vm_of(world, MAIN_VM)->name,
                                cc_json_text(cc_json_member(sim_snapshot(world, "s"), "status"), "tag"));
    sim_named_check(world);
}

CC_YIELDS static void pin_is_left(struct sim_world *world) {
    one_main_asleep(world);
    char *manifest = story_tagged_manifest(world, vm_of(world, MAIN_VM)->name);

    story_suspend(world, false);
    story_settle(world);
    cc_memory_registry_put_tag(world->store, vm_of(world, MAIN_VM)->name, "hibernate-0123456789abcdef", manifest);
    free(manifest);
    sim_await_rest(world, 0);
}

CC_YIELDS static void resumes_as_another_guest(struct sim_world *world) {
    one_main_asleep(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name});
    fake_host_set_vm_memory(world->hosts[0], vm_of(world, MAIN_VM)->name, sim_memory_after(world, 0));
    sim_ledger_observe(world);
}

CC_YIELDS static void moved_without_its_last_work(struct sim_world *world) {
    one_main_asleep(world);
    json_t *options cc_cleanup(cc_json_decref_p) = json_pack("{s:i, s:O}", "gracePeriodSeconds", 0, "preconditions",
                                                             cc_json_member(sim_pod(world, MAIN_VM), "metadata"));

    vm_of(world, MAIN_VM)->value = sim_memory_after(world, vm_of(world, MAIN_VM)->value);
    sim_named_check_pod_delete(&world->operators[0], MAIN_VM, options);
}

static void booted_without_rules(struct sim_world *world) {
    const struct vk_runtime *runtime = &world->nodes[0].runtime;
    struct vk_run_options options = {
        .name = "vm", .image = STORY_IMAGE, .network = "", .backend = "", .os = "", .memory = "", .storage = ""};
    const struct vk_vm *vm = NULL;

    story_create(world, &(struct sim_set_spec){.replicas = 0});
    cc_ignore(runtime->ops->run(runtime->ctx, &options, &vm, NULL), "the call is the violation");
    vk_vm_unref(vm);
}

static void spec_is_written(struct sim_world *world) {
    json_t *patch cc_cleanup(cc_json_decref_p) = sim_json("{'spec':{'suspend':true}}");

    sim_idle_check_set_write(&world->operators[0], "PATCH", "/namespaces/ns/cocoonsets/a", patch);
}

static void guest_for_any_node(struct sim_world *world) {
    json_t *pod = sim_json("{'metadata':{'annotations':{'" CC_KEY_VM_NAME "':'vm','" CC_KEY_RESTORE "':'true'}}}");

    world->encrypts = true;
    cc_memory_registry_put_tag(world->store, "vm", CC_TAG_HIBERNATE, "{\"artifactType\":\"" CC_TYPE_SNAPSHOT_V3 "\"}");
    sim_check_new_pod(&world->operators[0], pod);
    json_decref(pod);
}

static void base_without_an_owner(struct sim_world *world) {
    sim_ledger_add_set(world, "a");
    cc_memory_registry_put_tag(world->store, vm_of(world, "a-0")->name, CC_TAG_BASE,
                               "{\"artifactType\":\"" CC_TYPE_BASE_V3 "\"}");
    sim_await_rest(world, 60000);
}

static const char *uid_of(const struct sim_daemon *daemon, const char *pod) {
    return cc_json_text(cc_json_member(sim_pod(daemon->world, pod), "metadata"), "uid");
}

static void patch_pod(struct sim_daemon *daemon, const char *pod, const char *single_quoted) {
    json_t *body = sim_json(single_quoted);
    char path[128];

    cc_json_set_text(json_object_get(body, "metadata"), "uid", uid_of(daemon, pod));
    snprintf(path, sizeof path, "/api/v1/namespaces/" SIM_NAMESPACE "/pods/%s", pod);
    sim_check_kube_write(daemon, "PATCH", path, body);
    json_decref(body);
}

static void delete_pod(struct sim_daemon *daemon, const char *pod) {
    json_t *body = json_pack("{s:{s:s}}", "preconditions", "uid", uid_of(daemon, pod));
    char path[128];

    snprintf(path, sizeof path, "/api/v1/namespaces/" SIM_NAMESPACE "/pods/%s", pod);
    sim_check_kube_write(daemon, "DELETE", path, body);
    json_decref(body);
}

/* A rule about worlds at rest is asked directly: daemons would clean up behind the story. */
static void complain_unless_at_rest(struct sim_world *world, const char *invariant) {
    char reason[256];

    if (sim_rest_reason(world, reason, sizeof reason))
        sim_violation(world, invariant, "%s", reason);
}

/* --- (a) ------------------------------------------------------------------------------------------------------------
 */

CC_YIELDS static void memory_is_lost(struct sim_world *world) {
    one_main(world);
    fake_host_lose_vm(world->hosts[host_of(world, MAIN_VM)], vm_of(world, MAIN_VM)->name, false);
    sim_ledger_observe(world);
}

CC_YIELDS static void guest_boots_fresh(struct sim_world *world) {
    one_main_asleep(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name});
    sim_ledger_observe(world);
}

CC_YIELDS static void sleeper_pays_for_an_accident(struct sim_world *world) {
    one_main(world);
    sim_ledger_permit_awake(world, vm_of(world, MAIN_VM), "its VM stopped");
    story_suspend(world, true);
    story_settle(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name});
    sim_ledger_observe(world);
}

CC_YIELDS static void loss_is_invented(struct sim_world *world) {
    json_t *patch cc_cleanup(cc_json_decref_p) =
        sim_json("{'status':{'stateLosses':[{'podName':'a-0','cause':'VMStopped','time':'2026-01-01T00:00:00Z'}]}}");

    one_main(world);
    fake_kube_request(world->api, "PATCH", "/apis/cocoonset.cocoonstack.io/v1/namespaces/ns/cocoonsets/a/status",
                      "application/merge-patch+json", patch, NULL);
    sim_ledger_observe(world);
}

CC_YIELDS static void disk_is_removed_unsaved(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    struct sim_vm *vm = vm_of(world, MAIN_VM);
    size_t host = host_of(world, MAIN_VM);

    sim_ledger_permit(world, vm, "its VM stopped");
    fake_host_set_vm_state(world->hosts[host], vm->name, "stopped", false);
    sim_check_vm_remove(&world->nodes[host], vm->name);
}

CC_YIELDS static void save_expires_early(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "until-deleted"});
    sim_user_delete_pod(world, "a-0");
    story_settle(world);
    json_t *snapshots cc_cleanup(cc_json_decref_p) = sim_snapshots(world);

    fake_kube_touch(world->api, "cocoonsnapshots", SIM_NAMESPACE,
                    cc_json_text(cc_json_member(json_array_get(snapshots, 0), "metadata"), "name"),
                    "{'spec':{'ttlSecondsAfterFinished':3600}}");
    sim_await_rest(world, 1000);
}

CC_YIELDS static void guest_comes_back_older(struct sim_world *world) {
    one_main_asleep(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name, .memory = 1});
    sim_ledger_observe(world);
}

/* The image, where its snapshot is owed. */
CC_YIELDS static void guest_is_cloned_anew(struct sim_world *world) {
    story_clone_family(world, 0, false);
    story_suspend(world, true);
    story_settle(world);
    fake_host_add_vm(world->hosts[0],
                     &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name, .memory = world->bases[0]});
    sim_ledger_observe(world);
}

CC_YIELDS static void guest_is_cloned_from_another(struct sim_world *world) {
    story_clone_family(world, 0, false);
    fake_host_lose_vm(world->hosts[host_of(world, MAIN_VM)], vm_of(world, MAIN_VM)->name, false);
    vm_of(world, MAIN_VM)->value = 0;
    fake_host_add_vm(world->hosts[0],
                     &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name, .memory = world->bases[1]});
    sim_ledger_observe(world);
}

CC_YIELDS static void removed_before_the_push(struct sim_world *world) {
    one_main(world);
    sim_check_vm_remove(node_of(world, MAIN_VM), vm_of(world, MAIN_VM)->name);
}

/* What its policy wants kept is not in the registry. */
CC_YIELDS static void removed_unsaved(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    sim_user_delete_pod(world, MAIN_VM);
    sim_check_vm_remove(node_of(world, MAIN_VM), vm_of(world, MAIN_VM)->name);
}

CC_YIELDS static void guest_of_another_image(struct sim_world *world) {
    one_main_asleep(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name,
                                                             .memory = story_memory(world, MAIN_VM),
                                                             .image = "r/y:2"});
    sim_ledger_observe(world);
}

CC_YIELDS static void fork_of_a_dead_main(struct sim_world *world) {
    char snapshot[96];

    story_create(world, &(struct sim_set_spec){.replicas = 1});
    snprintf(snapshot, sizeof snapshot, "fork-%s", vm_of(world, MAIN_VM)->name);
    vm_of(world, MAIN_VM)->birth = UINT64_MAX;
    fake_host_add_snapshot(world->hosts[0], &(struct fake_snapshot_spec){.name = snapshot, .memory = 1});
    sim_check_fork(&world->nodes[0], vm_of(world, "a-1")->name, snapshot);
}

CC_YIELDS static void guest_in_use_is_deleted(struct sim_world *world) {
    one_main(world);
    delete_pod(&world->operators[0], MAIN_VM);
}

/* --- (b) ------------------------------------------------------------------------------------------------------------
 */

CC_YIELDS static void two_hosts_run_it(struct sim_world *world) {
    one_main(world);
    fake_host_add_vm(
        world->hosts[1 - host_of(world, MAIN_VM)],
        &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name, .memory = story_memory(world, MAIN_VM)});
    sim_ledger_observe(world);
}

CC_YIELDS static void one_host_runs_it_twice(struct sim_world *world) {
    one_main(world);
    fake_host_add_vm(
        world->hosts[host_of(world, MAIN_VM)],
        &(struct fake_vm_spec){.name = vm_of(world, MAIN_VM)->name, .memory = story_memory(world, MAIN_VM)});
    sim_ledger_observe(world);
}

CC_YIELDS static void lease_of_a_live_guest(struct sim_world *world) {
    one_main(world);
    size_t host = host_of(world, MAIN_VM);
    sim_check_lease_release(&world->nodes[host], fake_host_vm_mac(world->hosts[host], vm_of(world, MAIN_VM)->name, 0));
}

/* --- (c) ------------------------------------------------------------------------------------------------------------
 */

CC_YIELDS static void tag_of_a_sleeper(struct sim_world *world) {
    one_main_asleep(world);
    sim_check_tag_delete(&world->operators[0], vm_of(world, MAIN_VM)->name, "hibernate", 0);
}

CC_YIELDS static void asked_without_a_record(struct sim_world *world) {
    one_main(world);
    story_suspend(world, true); /* nobody has seen it yet */
    patch_pod(&world->operators[0], MAIN_VM, "{'metadata':{'annotations':{'" CC_KEY_HIBERNATE "':'true'}}}");
}

CC_YIELDS static void ready_before_its_status(struct sim_world *world) {
    one_main_asleep(world);
    patch_pod(node_of(world, MAIN_VM), MAIN_VM, "{'metadata':{'annotations':{'" CC_KEY_LIFECYCLE_STATE "':'ready'}}}");
}

CC_YIELDS static void ready_without_its_setup(struct sim_world *world) {
    one_main(world);
    fake_vm_find(story_host_of(world, MAIN_VM), vm_of(world, MAIN_VM)->name)->lacks_setup = true;
    sim_guests_check(world);
}

CC_YIELDS static void sleeper_given_up(struct sim_world *world) {
    one_main_asleep(world);
    delete_pod(node_of(world, MAIN_VM), MAIN_VM);
}

CC_YIELDS static void suspended_while_awake(struct sim_world *world) {
    one_main(world);
    story_suspend(world, true); /* nobody has asked it to sleep yet */
    json_t *body = sim_json("{'status':{'phase':'Suspended'}}");
    sim_check_kube_write(&world->operators[0], "PATCH",
                         "/apis/cocoonset.cocoonstack.io/v1/namespaces/" SIM_NAMESPACE "/cocoonsets/a/status", body);
    json_decref(body);
}

/* --- (d), (e), (f) --------------------------------------------------------------------------------------------------
 */

CC_YIELDS static void vm_without_an_owner(struct sim_world *world) {
    one_main(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = vm_of(world, "a-1")->name, .memory = 1});
    complain_unless_at_rest(world, "d");
}

CC_YIELDS static void tag_without_an_owner(struct sim_world *world) {
    one_main(world);
    cc_memory_registry_put_snapshot(world->store, vm_of(world, "a-1")->name, "hibernate", "id", NULL, NULL);
    complain_unless_at_rest(world, "d");
}

CC_YIELDS static void both_write_one_key(struct sim_world *world) {
    one_main(world);
    patch_pod(&world->operators[0], MAIN_VM, "{'metadata':{'annotations':{'k':'1'}}}");
    patch_pod(node_of(world, MAIN_VM), MAIN_VM, "{'metadata':{'annotations':{'k':'2'}}}");
}

CC_YIELDS static void operator_creates_with_a_key_of_nodes(struct sim_world *world) {
    one_main(world);
    json_t *body = sim_json("{'metadata':{'annotations':{'" CC_KEY_LIFECYCLE_STATE "':'ready'}}}");
    sim_check_kube_write(&world->operators[0], "POST", "/api/v1/namespaces/" SIM_NAMESPACE "/pods", body);
    json_decref(body);
}

CC_YIELDS static void never_reached(struct sim_world *world) {
    one_main(world);
    for (size_t i = 0; i < world->node_count; i++)
        world->nodes[i].is_cut_off = true;
    sim_user_patch_set(world, "a", "{'spec':{'agent':{'replicas':1}}}");
    sim_await_rest(world, 1000);
}

CC_YIELDS static void awake_without_a_nic(struct sim_world *world) {
    one_main(world);
    struct fake_host *host = world->hosts[host_of(world, MAIN_VM)];
    fake_vm_resize(host, fake_vm_find(host, vm_of(world, MAIN_VM)->name), 0);
    complain_unless_at_rest(world, "f");
}

CC_YIELDS static void saved_with_its_nic(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.os = "windows"});
    fake_kube_touch(world->api, "pods", SIM_NAMESPACE, MAIN_VM,
                    "{'metadata':{'annotations':{'" CC_KEY_HIBERNATE "':'true'}}}");
    sim_check_save(node_of(world, MAIN_VM), vm_of(world, MAIN_VM)->name);
}

CC_YIELDS static void tells_an_old_address(struct sim_world *world) {
    one_main(world);
    struct fake_host *host = world->hosts[host_of(world, MAIN_VM)];
    fake_host_set_lease(host, fake_host_vm_mac(host, vm_of(world, MAIN_VM)->name, 0), "10.44.9.9");
    complain_unless_at_rest(world, "f");
}

CC_YIELDS static void calls_without_end(struct sim_world *world) {
    struct sim_passage passage;
    one_main(world);
    for (int i = 0; i < 1000000 && !world->is_failed; i++)
        sim_port_decide(&world->operators[0], SIM_PORT_KUBE, false, "GET it", &passage);
}

CC_YIELDS static void write_without_end(void *arg) {
    struct sim_world *world = arg;

    while (!world->is_ended && cc_sleep_ms(10000, NULL) == 0)
        world->writes++;
}

CC_YIELDS static void never_quiet(struct sim_world *world) {
    one_main(world);
    cc_fiber_detach(cc_fiber_start(world->loop, "writer", write_without_end, world));
    sim_await_rest(world, 200000);
}

CC_YIELDS static void single_pod_left_its_vm(struct sim_world *world) {
    one_main(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = "vk-ns-single-5e622b", .nics = 1});
    sim_await_rest(world, 60000);
}

/* --- (g), (h) -------------------------------------------------------------------------------------------------------
 */

CC_YIELDS static void wait_for_ever(void *arg) {
    struct cc_event never = {0};

    (void)arg;
    cc_ignore(cc_event_wait(&never, NULL), "nobody ends it");
}

CC_YIELDS static void fiber_is_left(struct sim_world *world) {
    one_main(world);
    cc_fiber_detach(cc_fiber_start(world->loop, "left", wait_for_ever, NULL));
}

#ifdef CC_ASAN
CC_YIELDS static void allocation_is_left(struct sim_world *world) {
    json_incref(sim_json("{'left':true}"));
    one_main(world);
}
#endif

CC_YIELDS static void descriptor_is_left(struct sim_world *world) {
    one_main(world);
    cc_ignore(open("/dev/null", O_RDONLY | O_CLOEXEC), "that is the point");
}

CC_YIELDS static void pod_without_a_uid(struct sim_world *world) {
    one_main(world);
    sim_check_kube_write(&world->operators[0], "DELETE", "/api/v1/namespaces/" SIM_NAMESPACE "/pods/" MAIN_VM, NULL);
}

CC_YIELDS static void removed_in_doubt(struct sim_world *world) {
    one_main(world);
    sim_doubt_open(node_of(world, MAIN_VM), "vm", vm_of(world, MAIN_VM)->name);
    sim_check_vm_remove(node_of(world, MAIN_VM), vm_of(world, MAIN_VM)->name);
}

CC_YIELDS static void removed_in_the_making(struct sim_world *world) {
    one_main(world);
    fake_host_add_vm(world->hosts[0], &(struct fake_vm_spec){.name = "vk-ns-b-0", .state = "creating"});
    sim_check_vm_remove(&world->nodes[0], "vk-ns-b-0");
}

CC_YIELDS static void pod_deleted_in_doubt(struct sim_world *world) {
    one_main(world);
    sim_doubt_open(node_of(world, MAIN_VM), "vm", vm_of(world, MAIN_VM)->name);
    delete_pod(node_of(world, MAIN_VM), MAIN_VM);
}

static void doubt_tag(struct sim_world *world, struct sim_daemon *daemon) {
    char tag[80];

    snprintf(tag, sizeof tag, "%s:hibernate", vm_of(world, MAIN_VM)->name);
    sim_doubt_open(daemon, "tag", tag);
}

CC_YIELDS static void sleeper_deleted_in_doubt(struct sim_world *world) {
    one_main_asleep(world);
    doubt_tag(world, &world->operators[0]);
    delete_pod(&world->operators[0], MAIN_VM);
}

CC_YIELDS static void tag_deleted_in_doubt(struct sim_world *world) {
    one_main_asleep(world);
    doubt_tag(world, &world->operators[0]);
    sim_check_tag_delete(&world->operators[0], vm_of(world, MAIN_VM)->name, "hibernate", 0);
}

CC_YIELDS static void copy_removed_in_doubt(struct sim_world *world) {
    one_main_asleep(world);
    doubt_tag(world, node_of(world, MAIN_VM));
    sim_check_snapshot_remove(node_of(world, MAIN_VM), vm_of(world, MAIN_VM)->name);
}

/* --- all of them ----------------------------------------------------------------------------------------------------
 */

static const struct {
    const char *invariant;
    struct sim_scenario story;
} rules[] = {
    {"a", {"memory is lost", "is lost", 2, memory_is_lost}},
    {"a", {"a guest whose memory is owed boots fresh", "booted fresh", 2, guest_boots_fresh}},
    {"a", {"a sleeper boots fresh that once had an accident", "booted fresh", 2, sleeper_pays_for_an_accident}},
    {"a", {"a guest comes back older than it was", "came up", 2, guest_comes_back_older}},
    {"a", {"a guest whose memory is owed is cloned anew", "began anew", 2, guest_is_cloned_anew}},
    {"a", {"a guest is cloned from another image", "was cloned from", 2, guest_is_cloned_from_another}},
    {"a", {"a guest is removed before the registry has it", "before the registry has it", 2, removed_before_the_push}},
    {"a", {"a guest is removed before its policy is kept", "that its policy wants", 2, removed_unsaved}},
    {"a", {"a guest comes up as that of another image", "as a guest of", 2, guest_of_another_image}},
    {"a", {"a fork starts at the baseline of a main before", "forks from memory", 2, fork_of_a_dead_main}},
    {"a", {"a pod whose guest is in use is deleted", "is in use", 2, guest_in_use_is_deleted}},
    {"a", {"a guest resumes with the newer memory of another", "came up", 2, resumes_as_another_guest}},
    {"b", {"two hosts run a guest", "lives on 2 hosts", 2, two_hosts_run_it}},
    {"b", {"one host runs a guest twice", "live on node", 2, one_host_runs_it_twice}},
    {"b", {"the lease of a live guest is released", "releases the lease", 2, lease_of_a_live_guest}},
    {"c", {"the tag of a sleeper is deleted", "deletes the :hibernate tag", 2, tag_of_a_sleeper}},
    {"c", {"a pod is asked to sleep without a record", "which no reclaim record lists", 2, asked_without_a_record}},
    {"c", {"a pod is called ready before its status", "before its status", 2, ready_before_its_status}},
    {"c", {"a pod is ready without its setup", "lacks its post-clone setup", 2, ready_without_its_setup}},
    {"c", {"a node agent gives up the pod of a sleeper", "whose guest sleeps", 2, sleeper_given_up}},
    {"c", {"a set is called Suspended while a guest is awake", "Suspended while", 2, suspended_while_awake}},
    {"d", {"a VM without an owner at rest", "without an owner", 2, vm_without_an_owner}},
    {"d", {"a tag without an owner at rest", "tag :hibernate", 2, tag_without_an_owner}},
    {"f", {"a base without an owner at rest", "a base of", 2, base_without_an_owner}},
    {"f", {"a pin outlives the resume", "a pin of", 2, pin_is_left}},
    {"e", {"both daemons write one annotation", "annotation k", 2, both_write_one_key}},
    {"e", {"a pod is created with an annotation of the nodes", "both write", 2, operator_creates_with_a_key_of_nodes}},
    {"f", {"a set that does not reach what it asks for", "not at rest", 2, never_reached}},
    {"f", {"a pod without a set goes and leaves its VM", "pod single is gone", 2, single_pod_left_its_vm}},
    {"f", {"a guest that is awake has no NIC", "without a NIC", 2, awake_without_a_nic}},
    {"f", {"a windows guest is saved with its NIC", "with its NIC", 2, saved_with_its_nic}},
    {"f", {"a pod tells an address that its VM does not have", "not that of its vm", 2, tells_an_old_address}},
    {"f", {"the daemons of a story never stop", "calls in a story", 2, calls_without_end}},
    {"f", {"somebody writes without end", "of rest", 2, never_quiet}},
    {"g", {"a fiber is left", "fibers are left", 2, fiber_is_left}},
    {"g", {"a descriptor is left", "descriptors are left", 2, descriptor_is_left}},
#ifdef CC_ASAN
    {"g", {"an allocation is left", "allocations are left", 2, allocation_is_left}},
#endif
    {"h", {"a pod is deleted by name alone", "does not say which pod", 2, pod_without_a_uid}},
    {"h", {"a VM is removed after an inconclusive inspect", "after an inconclusive inspect", 2, removed_in_doubt}},
    {"h", {"a VM is removed that is being made", "may still be in the making", 2, removed_in_the_making}},
    {"h",
     {"a pod is deleted after an inconclusive inspect", "deletes pod a-0 after an inconclusive", 2,
      pod_deleted_in_doubt}},
    {"h", {"a sleeper is deleted while its tag is in doubt", "which sleeps", 2, sleeper_deleted_in_doubt}},
    {"h", {"a tag is deleted while it is in doubt", "deletes the :hibernate tag", 2, tag_deleted_in_doubt}},
    {"h", {"a copy is removed while its tag is in doubt", "removes the local snapshot", 2, copy_removed_in_doubt}},
    {"i", {":latest is written without encryption", "in plain text", 2, latest_in_plain_text}},
    {"i", {"an encrypted guest may land on any node", "lets any node", 2, guest_for_any_node}},
    {"j", {"the tag of a ready snapshot goes", "is ready with memory 0", 2, ready_snapshot_is_gone}},
    {"j", {"a guest is moved whose last work only its host has", "by force", 2, moved_without_its_last_work}},
    {"k", {"the operator suspends a set in its spec", "writes the spec", 2, spec_is_written}},
    {"q", {"disk-boot without a request", "no reboot is under way", 1, story_disk_boot_unasked}},
    {"q", {"disk-boot is completed without a boot", "no disk was booted", 1, story_disk_boot_forged}},
    {"l", {"a domain list is confirmed too early", "than the confirmed one", 1, story_domains_forged}},
    {"l", {"a VM is booted without the firewall", "without its network rules", 2, booted_without_rules}},
    {"m", {"pool-claim gets a second guest", "gets a second guest", 1, story_pool_breaks_one_guest}},
    {"m", {"pool-guest serves a second claim", "serves a second claim", 1, story_pool_breaks_one_claim}},
    {"m", {"pool-set is deleted under its claim", "while its claim lives", 1, story_pool_breaks_keeping}},
    {"n", {"a push skips packs without a record", "in the journal", 1, deferred_without_a_check}},
    {"f", {"a host caches a snapshot that is gone", "whose snapshot is gone", 1, deleted_snapshot_is_cached}},
    {"o", {"a VM that is set aside is removed unsaved", "before the registry has it", 2, lost_vm_removed_unsaved}},
    {"a", {"a loss is invented", "has had none of that kind", 2, loss_is_invented}},
    {"s", {"a stopped VM is removed unsaved", "before the registry has its disk", 2, disk_is_removed_unsaved}},
    {"f", {"a removed guest is kept for an hour", "will not stay for 24 hours", 2, save_expires_early}},
    {"p", {"an old VM keeps its network", "runs twice", 2, story_old_vm_stays_connected}},
    {"u", {"copies keep a damaged pack", "after its read-back was due", 1, damaged_pack_is_reused}},
    {"v", {"mounts-resume without the data", "had the mounts", 1, story_mounts_swapped}},
};

/* In a process of its own: a world that has failed is left as it stood. */
static bool holds(size_t rule) {
    int status = 0;
    pid_t child;

    fflush(NULL);
    child = fork();
    if (child == 0) {
        struct sim_options options = {.seed = 1, .scenario = &rules[rule].story};
        struct sim_result result;
        char wanted[24];

        sim_limit_cpu(60);
        sim_run(&options, &result);
        snprintf(wanted, sizeof wanted, "invariant (%s):", rules[rule].invariant);
        /* The goal of such a story is a part of what the rule says. */
        bool right = result.is_failed && strstr(result.message, rules[rule].story.goal) &&
                     strncmp(result.message, wanted, strlen(wanted)) == 0;
        printf("%s (%s) %s: %s\n", right ? "ok  " : "FAIL", rules[rule].invariant, rules[rule].story.name,
               result.is_failed ? result.message : "nobody minded");
        fflush(NULL);
        _exit(right ? 0 : 1);
    }
    return child > 0 && waitpid(child, &status, 0) == child && WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

int sim_self_test(void) {
    int failed = 0;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rules); i++)
        failed += !holds(i);
    printf("self-test: %zu passed, %d failed\n", CC_ARRAY_LENGTH(rules) - (size_t)failed, failed);
    return failed;
}
