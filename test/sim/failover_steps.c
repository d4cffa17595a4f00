#include "failover_steps.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "lost_hosts.h"
#include "meta/state_loss.h"
#include "oci/reference.h"
#include "scenarios.h"

void failover_expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "j", "expected that %s", what);
}

void failover_hibernate_and_resume(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
}

void failover_begin(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    failover_hibernate_and_resume(world);
}

const char *failover_name_of(struct sim_world *world, const char *pod) {
    return sim_ledger_of_pod(world, pod)->name;
}

uint64_t failover_base_of(struct sim_world *world, const char *pod) {
    return sim_ledger_value_at(world, failover_name_of(world, pod), CC_TAG_BASE);
}

uint64_t failover_in_snapshot(struct sim_world *world, const char *snapshot) {
    const char *tag = cc_json_text(cc_json_member(sim_snapshot(world, snapshot), "status"), "tag");

    return sim_ledger_value_at(world, failover_name_of(world, "a-0"), cc_text_or(tag, ""));
}

uint64_t failover_capture(struct sim_world *world, const char *snapshot) {
    sim_user_snapshot(world, snapshot, "CocoonSet", "a", 0);
    story_settle(world);
    return failover_in_snapshot(world, snapshot);
}

size_t failover_lose_host_of(struct sim_world *world, const char *pod) {
    size_t host = story_index_of(world, pod);

    sim_host_lose(world, host);
    return host;
}

void failover_taint(struct sim_world *world, size_t host) {
    sim_user_taint_out_of_service(world, sim_host_name(host), true);
    sim_sleep(world, AWAY_MS);
}

size_t failover_bring_back(struct sim_world *world, size_t host) {
    sim_user_taint_out_of_service(world, sim_host_name(host), false);
    sim_host_replace(world, host);
    story_settle(world);
    return host;
}

size_t failover_complete(struct sim_world *world, size_t host) {
    failover_taint(world, host);
    return failover_bring_back(world, host);
}

void failover_expect_loss(struct sim_world *world, const char *pod, size_t host, const char *cause, const char *part) {
    const json_t *set = sim_set(world, sim_ledger_of_pod(world, pod)->set);
    const json_t *loss = sim_find_by(cc_json_path(set, "status", "stateLosses", NULL), "podName", pod);
    const char *message = cc_json_text(loss, "message");
    char *lost cc_cleanup(cc_free_p) = cc_xasprintf("its VM on node %s was lost", world->nodes[host].name);

    failover_expect(world, cc_text_equal(cc_json_text(loss, "cause"), cause), cause);
    failover_expect(world, cc_text_contains(message, lost) && cc_text_contains(message, part), lost);
}

void failover_expect_resumed(struct sim_world *world, const char *pod, size_t host, uint64_t memory) {
    failover_expect(world, memory > 0 && sim_memory_includes(world, story_memory(world, pod), memory),
                    "the guest has the memory of its base");
    failover_expect_loss(world, pod, host, CC_LOSS_OLDER_SNAPSHOT, "seconds old");
}

void failover_expect_fresh(struct sim_world *world, const char *pod, size_t host) {
    failover_expect(world, sim_ledger_of_pod(world, pod)->lineage.is_fresh, "the guest has booted fresh");
    failover_expect_loss(world, pod, host, CC_LOSS_POD_REPLACED, "boots fresh");
}

const char *failover_base_manifest(struct sim_world *world) {
    const char *name = failover_name_of(world, "a-0"),
               *digest = cc_memory_registry_tag(world->store, name, CC_TAG_BASE);

    return digest ? cc_memory_registry_manifest(world->store, name, digest, NULL) : "";
}

void failover_expect_capture(struct sim_world *world, size_t host, const char *snapshot, uint64_t memory) {
    char *source cc_cleanup(cc_free_p) = cc_xasprintf("CocoonSnapshot %s of ", snapshot);

    failover_expect_resumed(world, "a-0", host, memory);
    failover_expect_loss(world, "a-0", host, CC_LOSS_OLDER_SNAPSHOT, source);
}

void failover_leave_base(struct sim_world *world) {
    failover_capture(world, "t");
    sim_user_delete_snapshot(world, "t");
    story_settle(world);
}

void failover_stop_operator(struct sim_world *world, int64_t ms) {
    world->operators[0].restart_ms = ms;
    sim_daemon_kill(&world->operators[0], "for a while");
}
