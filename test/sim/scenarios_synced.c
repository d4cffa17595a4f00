/* A reboot tells the truth: about the writes on the booted disk, which invariant (q) compares with `synced`, and about
 * the boot. The guests have plain images, and so freeze their file systems. */
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "pools.h"
#include "reboots.h"
#include "scenarios.h"
#include "support/node/fake_host_internal.h"
#include "support/node/fake_images.h"

#define LABELS_MS 30000
#define SLOW_SAVE_MS 90000
#define THAWED_MS 40000 /* longer than a freeze */
#define END_MS 1200000

static void expect(struct sim_world *world, bool holds, const char *what) {
    if (!holds && world->options->crash_call == 0)
        sim_violation(world, "f", "expected that %s", what);
}

static const json_t *status(const struct sim_world *world) {
    return cc_json_path(sim_set(world, "a"), "status", "reboot", NULL);
}

static bool shows(const struct sim_world *world, const char *field, const char *value) {
    return cc_text_equal(cc_json_text(status(world), field), value);
}

CC_YIELDS static struct fake_host *begin(struct sim_world *world) {
    world->hosts[0]->platform = SIM_BOOTS_DISKS;
    sim_sleep(world, LABELS_MS);
    fake_image_push(world->image_source, SIM_PLAIN_IMAGE, CC_TAG_LATEST, CC_MERGE_PLAIN, "files");
    sim_ledger_add_set(world, "a");
    sim_user_create_set(world, "a", &(struct sim_set_spec){.image = SIM_PLAIN_IMAGE, .policy = "never"});
    story_settle(world);
    return world->hosts[0];
}

CC_YIELDS static void reboot_until(struct sim_world *world, const char *verb) {
    size_t calls = fake_host_calls(world->hosts[0], verb);

    sim_user_reboot(world, "a", NULL);
    story_await_call(world, world->hosts[0], verb, calls);
}

CC_YIELDS static void await_end(struct sim_world *world) {
    for (int64_t left = END_MS; left > 0 && shows(world, "phase", "Rebooting"); left -= 1000)
        sim_sleep(world, 1000);
}

CC_YIELDS static void expect_completed(struct sim_world *world, bool is_synced, size_t saves) {
    await_end(world);
    fake_host_set_latency(world->hosts[0], "vm hibernate", 0);
    story_settle(world);
    expect(world, shows(world, "phase", "Completed"), "the reboot completes");
    expect(world, cc_json_bool(status(world), "synced") == is_synced, is_synced ? "it is synced" : "it is not synced");
    expect(world, fake_host_calls(world->hosts[0], "vm hibernate") == saves, "the guest is saved as often as needed");
    story_delete_set(world);
}

CC_YIELDS static void slow_save(struct sim_world *world) {
    fake_host_set_latency(begin(world), "vm hibernate", SLOW_SAVE_MS);
    reboot_until(world, "vm hibernate");
    expect_completed(world, true, 1);
}

/* No sync reaches the guest from the beginning of its save until the VM has stopped. */
CC_YIELDS static void thaw_during_save(struct sim_world *world, enum fake_fault_kind save) {
    struct fake_host *host = begin(world);

    fake_host_set_latency(host, "vm hibernate", THAWED_MS);
    fake_host_fail_nth(host, "vm hibernate", 1, (struct fake_fault){.kind = save});
    reboot_until(world, "vm hibernate");
    fake_host_fail_always(host, "vm exec", (struct fake_fault){.kind = FAKE_FAIL});
    sim_sleep(world, THAWED_MS - 1000);
    fake_host_clear_faults(host);
}

CC_YIELDS static void thawed(struct sim_world *world) {
    thaw_during_save(world, FAKE_OK);
    expect_completed(world, true, 2);
}

/* The next process finds the stopped VM and the pod's result `true`, and only pushes the snapshot. */
CC_YIELDS static void thawed_and_killed(struct sim_world *world) {
    thaw_during_save(world, FAKE_HANG_AFTER);
    sim_sleep(world, 2000);
    sim_daemon_kill(&world->nodes[0], "before it has seen that the guest had thawed");
    expect_completed(world, false, 1);
}

/* The hibernate waits for the registry after the guest's first sync. */
CC_YIELDS static void shutdown_after_thaw(struct sim_world *world) {
    fake_host_set_latency(begin(world), "vm exec", 1000);
    reboot_until(world, "vm exec");
    world->registry_is_down = true;
    sim_sleep(world, THAWED_MS);
    expect(world, fake_host_calls(world->hosts[0], "vm hibernate") == 0, "the guest still runs at the shutdown");
    sim_host_shut_down(world, 0);
    sim_sleep(world, 10000);
    world->registry_is_down = false;
    expect_completed(world, true, 1);
}

CC_YIELDS static void expect_resumed(struct sim_world *world) {
    for (int64_t left = END_MS; left > 0 && shows(world, "reason", "Booting"); left -= 100)
        sim_sleep(world, 100);
    world->guests.agents_down_until_ms = 0;
    story_settle(world);
    const struct fake_vm *vm = fake_vm_find(world->hosts[0], sim_ledger_of_pod(world, "a-0")->name);

    expect(world, shows(world, "phase", "Failed") && shows(world, "reason", "NotBooted"), "the reboot fails");
    expect(world, vm && !vm->has_booted_disk, "the earlier guest resumes");
    story_delete_set(world);
}

CC_YIELDS static void boot_silently(struct sim_world *world) {
    fake_host_set_latency(begin(world), "vm clone", 1000);
    reboot_until(world, "vm clone");
    world->guests.agents_down_until_ms = INT64_MAX;
    sim_sleep(world, 5000);
}

CC_YIELDS static void boot_stops(struct sim_world *world) {
    boot_silently(world);
    const char *name = sim_ledger_of_pod(world, "a-0")->name;

    if (fake_host_has_vm(world->hosts[0], name))
        fake_host_set_vm_state(world->hosts[0], name, "stopped", true);
    sim_sleep(world, 5000);
    expect(world, !shows(world, "reason", "Booting"), "the reboot ends at once");
    expect_resumed(world);
}

CC_YIELDS static void boot_hangs(struct sim_world *world) {
    boot_silently(world);
    sim_daemon_kill(&world->nodes[0], "while it waits for a boot");
    expect_resumed(world);
}

/* The next process finds a stopped VM, whose disk may lack whatever the host had not yet written. */
CC_YIELDS static void boot_is_cut(struct sim_world *world) {
    boot_silently(world);
    const char *name = sim_ledger_of_pod(world, "a-0")->name;

    sim_daemon_kill(&world->nodes[0], "while it waits for a boot");
    if (fake_host_has_vm(world->hosts[0], name))
        fake_host_set_vm_state(world->hosts[0], name, "stopped", true);
    world->guests.agents_down_until_ms = 0;
    story_settle(world);
    expect(world, shows(world, "phase", "Completed"), "the reboot completes");
    expect(world, fake_host_calls(world->hosts[0], "vm start") == 0, "the disk is copied from the snapshot again");
    story_delete_set(world);
}

/* The outage outlasts the guest's time to respond. */
CC_YIELDS static void boot_unknown(struct sim_world *world) {
    boot_silently(world);
    const char *name = sim_ledger_of_pod(world, "a-0")->name;

    fake_host_fail_always(world->hosts[0], "vm inspect", (struct fake_fault){.kind = FAKE_FAIL});
    sim_sleep(world, 90000);
    expect(world, fake_host_has_vm(world->hosts[0], name), "the VM stays while it cannot be inspected");
    fake_host_clear_faults(world->hosts[0]);
    expect_resumed(world);
}

SIM_SCENARIOS = {
    {"overlap-synced-slow-save", "a guest stays frozen during a slow save", 1, slow_save},
    {"overlap-synced-thawed", "a guest that has thawed before it stopped is saved again", 1, thawed},
    {"overlap-synced-thawed-killed", "the node agent dies after the save of a guest that had thawed", 1,
     thawed_and_killed},
    {"overlap-synced-shutdown", "a host shuts down after its rebooting guest has thawed", 1, shutdown_after_thaw},
    {"overlap-booted-vm-stops", "the VM of a reboot stops before its guest responds", 1, boot_stops},
    {"overlap-booted-guest-hangs", "a rebooted guest never responds, and the node agent restarts", 1, boot_hangs},
    {"overlap-booted-host-restarts", "the host restarts before a rebooted guest responds", 1, boot_is_cut},
    {"overlap-booted-vm-unknown", "the CLI fails while a rebooted guest does not respond", 1, boot_unknown},
};
