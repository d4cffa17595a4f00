/* Goal: no guest is traded for a snapshot that cannot resume, and a snapshot that this node cannot resume is kept. */
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "meta/runtime.h"
#include "runtime/cli_help.h"
#include "runtime/cli_records.h"
#include "runtime/resumable.h"
#include "support/node/provider_bench.h"
#include "support/runner.h"

#define MIB (INT64_C(1) << 20)
#define POD "demo-0"
#define DIGITS "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define PREPARED "prepared.invalid/plain:" DIGITS

static size_t row;

static const struct {
    const char *hypervisor;
    size_t layers, nics;
    int64_t memory_mib;
    bool is_resumable;
} SLOTS[] = {
    {"cloud-hypervisor", 23, 1, 256, true}, {"cloud-hypervisor", 24, 1, 256, false},
    {"cloud-hypervisor", 24, 1, 255, true}, {"cloud-hypervisor", 25, 1, 255, false},
    {"cloud-hypervisor", 21, 2, 512, true}, {"cloud-hypervisor", 22, 2, 512, false},
    {"cloud-hypervisor", 25, 0, 512, true}, {"cloud-hypervisor", 24, 1, 0, false},
    {"firecracker", 24, 1, 512, true},      {"qemu-kvm", 24, 1, 512, true},
};

START_TEST(resumable__counts_pci_slots) {
    const struct vk_vm vm = {.hypervisor = SLOTS[_i].hypervisor,
                             .disk_count = SLOTS[_i].layers + 1,
                             .nic_count = SLOTS[_i].nics,
                             .memory_bytes = SLOTS[_i].memory_mib * MIB};

    ck_assert_int_eq(vk_vm_is_resumable(&vm), SLOTS[_i].is_resumable);
}
END_TEST

START_TEST(resumable__reads_the_cli) {
    static const char record[] = "{\"id\":\"a\",\"storage_configs\":[{\"role\":\"layer\"},{\"role\":\"cow\"}]}";
    const struct vk_vm *vm = NULL;

    ck_assert_int_eq(vk_vm_parse(record, strlen(record), &vm, NULL), 0);
    ck_assert_uint_eq(vm->disk_count, 2);
    vk_vm_unref(vm);
    ck_assert(vk_version_is_of_qemu("Version: v1\nHypervisor:  qemu-tcg\n"));
    ck_assert(!vk_version_is_of_qemu("Version: v1\n"));
}
END_TEST

/* --- CPU features ------------------------------------------------------------------------------------------------- */

#define SAVED "qemu-kvm,hardware.v2,cpuid.fpu,cpuid.sse,cpuid.auto-ibrs"
#define OTHER_TRAITS 500 /* more than 0.6.0 accepts */

static const struct {
    const char *offered, *needed; /* NULL = it is admitted */
} FEATURES[] = {
    {SAVED, NULL},
    {"qemu-kvm,hardware.v2,cpuid.fpu,cpuid.sse", "qemu-kvm,hardware.v2,cpuid.auto-ibrs"},
    {"qemu-kvm,hardware.v2,cpuid.fpu,feature.sse,cpuid.auto-ibrs",
     "qemu-kvm,hardware.v2,cpuid.auto-ibrs,cpuid.sse,cpuid.fpu"},
};

static const char *offers(void *ctx) {
    return ctx;
}

static int needs(void *ctx CC_UNUSED, const char *snapshot CC_UNUSED, const char *directory CC_UNUSED,
                 struct cc_arena *arena CC_UNUSED, const char **ret, struct cc_err *err CC_UNUSED) {
    *ret = SAVED;
    return 0;
}

START_TEST(platform__a_refusal_names_what_the_next_host_needs) {
    static const struct vk_runtime_ops ops = {.platform = offers, .snapshot_platform = needs};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *host = cc_arena_strdup(&arena, FEATURES[_i].offered);
    const char *needed;

    for (int i = 0; i < OTHER_TRAITS; i++)
        host = cc_arena_printf(&arena, "%s,model.Cascadelake-%d", host, i);
    ck_assert_int_eq(vk_platform_check(&(struct vk_runtime){.ops = &ops, .ctx = host},
                                       &(struct vk_resume_source){NULL, "saved", "", "vm"}, &arena, &needed, NULL),
                     FEATURES[_i].needed ? CC_UNSUPPORTED : 0);
    if (FEATURES[_i].needed)
        ck_assert_str_eq(needed, FEATURES[_i].needed);
}
END_TEST

/* --- too many layers ---------------------------------------------------------------------------------------------- */

static bool has_tag(struct provider_bench *bench) {
    return cc_memory_registry_tag(bench->store, N, "hibernate") != NULL;
}

static void make(struct provider_bench *bench, const char *annotations) {
    fake_host_set_can_hibernate(bench->host, true);
    provider_bench_make(bench, POD, annotations);
    provider_bench_sleep(3000);
    fake_host_set_vm_memory(bench->host, N, 77);
    fake_host_log_clear(bench->host);
}

static void change(struct provider_bench *bench, const char *annotation) {
    provider_bench_annotate(bench, POD, annotation);
    provider_bench_drive(bench, 20000);
}

/* Until then the daemon has behaved as 0.3.0, which counts no disks. */
static void upgrade(struct provider_bench *bench) {
    provider_bench_stop(bench);
    bench->die_at = 0;
    fake_host_clear_faults(bench->host);
    fake_host_set_disks(bench->host, 25);
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 20000);
}

static void expect_running(struct provider_bench *bench, const char *state) {
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "running");
    ck_assert_uint_eq(fake_host_vm_memory(bench->host, N), 77);
    ck_assert_str_eq(provider_bench_state(bench, POD), state);
    ck_assert_str_eq(provider_bench_annotation(bench, POD, CC_KEY_VM_ID), fake_host_vm_id(bench->host, N));
}

static void warns_and_refuses(struct provider_bench *bench) {
    make(bench, RUN_POD);
    upgrade(bench);
    ck_assert_uint_eq(provider_bench_count_events(bench, "Warning HibernateUnsupported"), 1);
    expect_running(bench, "ready");
    change(bench, CC_KEY_HIBERNATE "=true");
    expect_running(bench, "failed");
    ck_assert_ptr_nonnull(strstr(provider_bench_annotation(bench, POD, CC_KEY_LIFECYCLE_MESSAGE), "33 of 32 PCI"));
    change(bench, CC_KEY_HIBERNATE);
    expect_running(bench, "ready");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm hibernate"), 0);
}

static void eviction_waits_for_discard(struct provider_bench *bench) {
    make(bench, RUN_POD "," CC_KEY_DISRUPTION_POLICY "=hibernate");
    upgrade(bench);
    provider_bench_evict(bench, POD);
    provider_bench_drive(bench, 600000);
    expect_running(bench, "failed");
    change(bench, CC_KEY_DISRUPTION_POLICY "=discard");
    ck_assert(!fake_host_has_vm(bench->host, N));
    ck_assert(!has_tag(bench));
}

/* The VM is stopped, its snapshot pushed and its id cleared. */
static void hibernate_up_to_the_remove(struct provider_bench *bench) {
    make(bench, RUN_POD);
    fake_host_fail_always(bench->host, "vm rm", (struct fake_fault){.kind = FAKE_FAIL});
    change(bench, CC_KEY_HIBERNATE "=true");
    ck_assert(has_tag(bench));
    ck_assert_str_eq(fake_host_vm_state(bench->host, N), "stopped");
}

static void earlier_hibernate_is_undone(struct provider_bench *bench) {
    hibernate_up_to_the_remove(bench);
    upgrade(bench);
    expect_running(bench, "failed");
    ck_assert(!has_tag(bench));
}

static void failed_restore_keeps_the_vm(struct provider_bench *bench) {
    hibernate_up_to_the_remove(bench);
    provider_bench_stop(bench);
    fake_host_clear_faults(bench->host);
    fake_host_set_disks(bench->host, 25);
    fake_host_fail_always(bench->host, "vm restore", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_eq(provider_bench_start(bench, NULL), 0);
    provider_bench_drive(bench, 20000);
    change(bench, CC_KEY_HIBERNATE);
    provider_bench_sleep(600000);
    ck_assert(has_tag(bench));
    fake_host_clear_faults(bench->host);
    provider_bench_sleep(600000);
    expect_running(bench, "ready");
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone"), 0);
}

static void delete_leaves_no_hibernate_tag(struct provider_bench *bench) {
    make(bench, RUN_POD);
    upgrade(bench);
    change(bench, CC_KEY_HIBERNATE "=true");
    fake_host_fail_nth(bench->host, "snapshot export", 1, (struct fake_fault){.kind = FAKE_FAIL});
    fake_host_fail_always(bench->host, "vm restore", (struct fake_fault){.kind = FAKE_FAIL});
    ck_assert_int_ne(provider_bench_delete(bench, POD, &(struct cc_err){0}), 0);
    ck_assert_int_eq(provider_bench_delete(bench, POD, &(struct cc_err){0}), 0);
    ck_assert_uint_eq(provider_bench_tag_memory(bench, "latest"), 77);
    ck_assert(!has_tag(bench));
}

/* --- prepared images ---------------------------------------------------------------------------------------------- */

static void vanished_vm_is_marked_too(struct provider_bench *bench) {
    fake_host_add_image(bench->host, PREPARED, "sha256:" DIGITS);
    fake_host_add_snapshot(
        bench->host,
        &(struct fake_snapshot_spec){.name = "r/y:1", .image = PREPARED, .image_digest = "sha256:" DIGITS, .nics = 1});
    make(bench, CLONE_POD);
    ck_assert_uint_eq(vk_provider_hibernate_for_shutdown(bench->provider), 0);
    provider_bench_annotate(bench, POD, CC_KEY_HIBERNATE "=true");
    fake_host_lose_vm(bench->host, N, false);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 20000);
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_PREPARED_IMAGE),
                     "prepared-images:plain-" DIGITS);
}

static void (*const STORIES[])(struct provider_bench *) = {
    warns_and_refuses,           eviction_waits_for_discard,     earlier_hibernate_is_undone,
    failed_restore_keeps_the_vm, delete_leaves_no_hibernate_tag, vanished_vm_is_marked_too};

START_TEST(resumable__stories) {
    provider_bench_run(NULL, STORIES[_i]);
}
END_TEST

/* --- another runtime ---------------------------------------------------------------------------------------------- */

static const struct {
    const char *recorded, *own, *other, *message;
} RUNTIMES[] = {
    {"qemu-kvm", "qemu-kvm", "qemu-tcg", "taken on qemu-kvm and this node uses qemu-tcg"},
    {"qemu-tcg", "qemu-tcg", "", "taken on qemu-tcg and this node uses the cocoon CLI"},
    {"qemu-tcg", "qemu-kvm", "", "taken on qemu-tcg and this node uses the cocoon CLI"},
    {"cloud-hypervisor", "", "qemu-kvm", "taken on cloud-hypervisor and this node uses qemu-kvm"},
};

static void waits_for_its_runtime(struct provider_bench *bench) {
    fake_host_set_hypervisor(bench->host, RUNTIMES[row].own);
    fake_host_add_snapshot(
        bench->host, &(struct fake_snapshot_spec){.name = "r/y:1", .hypervisor = RUNTIMES[row].recorded, .nics = 1});
    make(bench, CLONE_POD);
    change(bench, CC_KEY_HIBERNATE "=true");
    ck_assert_str_eq(provider_bench_tag_annotation(bench, N, "hibernate", CC_ANNOTATION_PREPARED_IMAGE), "");
    if (!bench->options.no_registry)
        provider_bench_drop_local(bench, N);
    fake_host_set_hypervisor(bench->host, RUNTIMES[row].other);
    change(bench, CC_KEY_HIBERNATE);
    ck_assert(provider_bench_has_event(bench, RUNTIMES[row].message));
    provider_bench_restart(bench);
    provider_bench_drive(bench, 20000);
    ck_assert_uint_eq(fake_host_calls(bench->host, "vm clone") + fake_host_calls(bench->host, "vm run"), 0);
    fake_host_set_hypervisor(bench->host, RUNTIMES[row].own);
    provider_bench_restart(bench);
    provider_bench_drive(bench, 20000);
    expect_running(bench, "ready");
}

START_TEST(resumable__waits_for_its_runtime) {
    row = (size_t)_i;
    provider_bench_run(NULL, waits_for_its_runtime);
    provider_bench_run(&(struct provider_bench_options){.no_registry = true}, waits_for_its_runtime);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("resumable");

    tcase_set_timeout(tcase, 120);
    tcase_add_loop_test(tcase, resumable__counts_pci_slots, 0, (int)CC_ARRAY_LENGTH(SLOTS));
    tcase_add_loop_test(tcase, platform__a_refusal_names_what_the_next_host_needs, 0, CC_ARRAY_LENGTH(FEATURES));
    tcase_add_test(tcase, resumable__reads_the_cli);
    tcase_add_loop_test(tcase, resumable__stories, 0, (int)CC_ARRAY_LENGTH(STORIES));
    tcase_add_loop_test(tcase, resumable__waits_for_its_runtime, 0, (int)CC_ARRAY_LENGTH(RUNTIMES));
    return cc_test_main("provider resumable", tcase);
}
