/* Goal: the sizes of flat and layered files are read as cocoon-qemu writes them, and a hard-linked base counts once. */
#include <check.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "runtime/cocoon_cli.h"
#include "runtime/disk_space.h"
#include "snapshots/disk_usage.h"
#include "snapshots/staging.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define MIB (INT64_C(1) << 20)
#define RUN "run/qemu/vm1"

static struct cc_arena arena;
static char *root;
static struct vk_host_disk host;
static struct vk_disk_space port;

static const char *at(const char *name) {
    return cc_arena_printf(&arena, "%s/%s", root, name);
}

static void put(const char *name, int64_t mib) {
    int fd = open(at(name), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

    ck_assert_int_eq(posix_fallocate(fd, 0, mib * MIB), 0);
    ck_assert_int_eq(ftruncate(fd, 100 * MIB), 0);
    close(fd);
}

static struct vk_guest_disk describe(void) {
    const struct vk_vm vm = {.hypervisor = "qemu-tcg", .console = at(RUN "/console.sock"), .pid = getpid()};
    struct vk_guest_disk disk;

    ck_assert(port.ops->describe(port.ctx, &vm, &disk));
    return disk;
}

static struct vk_clone_cost cost_of(const char *hypervisor) {
    return port.ops->clone_cost(port.ctx, &(struct vk_snapshot_record){.id = "s1", .hypervisor = hypervisor}, "");
}

static void flat_files(void) {
    put(RUN "/cow.raw", 4);
    put("snapshots/s1/cow.raw", 3);
    ck_assert_int_eq(describe().bytes / MIB, 4);
    ck_assert_int_eq(describe().resume_bytes, 0);
    ck_assert_int_eq(cost_of("qemu-tcg").sharing_bytes, 0);
    ck_assert_int_eq(cost_of("qemu-tcg").copying_bytes / MIB, 3);
    ck_assert(!cost_of("qemu-tcg").prefers_copy && !cost_of("qemu-kvm").prefers_copy);
    ck_assert_int_eq(cost_of("cloud-hypervisor").copying_bytes, 0);
}

static void layered_files(void) {
    put(RUN "/cow.qcow2", 1);
    put(RUN "/cow.base", 8);
    put("snapshots/s1/cow.raw.delta", 2);
    ck_assert_int_eq(link(at(RUN "/cow.base"), at("snapshots/s1/cow.raw.base")), 0);
    ck_assert(describe().bytes / MIB == 1 && describe().resume_bytes / MIB == 1);
    ck_assert(cost_of("qemu-tcg").sharing_bytes / MIB == 2 && cost_of("qemu-tcg").copying_bytes / MIB == 10);
    ck_assert_int_eq(vk_vm_disk_bytes(root, "vm1") / MIB, 1 + 4);
    ck_assert_int_eq(vk_disk_usage_of(at("snapshots")).bytes / MIB, 2 + 4);
    ck_assert_int_eq(vk_disk_usage_of(root).bytes / MIB, 1 + 8 + 2);
    put("snapshots/s1/memory-ranges.base", 5);
    put("snapshots/s1/memory-ranges.delta", 1);
    ck_assert(cost_of("qemu-tcg").memory_bytes / MIB == 6 && cost_of("qemu-tcg").released_bytes / MIB == 2 + 6);
    ck_assert_int_eq(link(at("snapshots/s1/memory-ranges.base"), at("of-a-fork")), 0);
    ck_assert(cost_of("qemu-tcg").memory_bytes / MIB == 6 && cost_of("qemu-tcg").released_bytes / MIB == 2 + 1);
    uint64_t bases = describe().bases;

    put(RUN "/memory.base", 3);
    ck_assert(describe().base_bytes / MIB == 8 + 3 && describe().bases != bases);
}

/* This process stands for QEMU. */
static void mapped_memory(void) {
    volatile char *pages = cc_xmalloc(32 * MIB);

    put(RUN "/cow.qcow2", 1);
    int64_t unmapped = describe().memory_bytes;

    put(RUN "/memory.base", 1);
    for (int64_t i = 0; i < 32 * MIB; i += 4096)
        pages[i] = 1;
    ck_assert_int_ge(describe().memory_bytes - unmapped, 30 * MIB);
    free((void *)pages);
}

static void downloads(void) {
    const struct cc_snapshot_file files[] = {
        {.name = "cow.raw", .size = 5}, {.name = "memory-ranges", .size = 7}, {.name = "a", .size = INT64_MAX}};
    struct vk_clone_cost qemu = port.ops->download_cost(port.ctx, "qemu-tcg", files, 2);
    struct vk_clone_cost cli = port.ops->download_cost(port.ctx, "cloud-hypervisor", files, 2);

    ck_assert(qemu.sharing_bytes == 12 && qemu.copying_bytes == 17 && qemu.released_bytes == 7);
    ck_assert(cli.sharing_bytes == 5 && cli.copying_bytes == 5);
    ck_assert_int_eq(port.ops->download_cost(port.ctx, "qemu-tcg", files, 3).sharing_bytes, 12 + VK_FILE_BYTES_MAX);
}

static void (*const CASES[])(void) = {flat_files, layered_files, mapped_memory, downloads};

static void run(void *index) {
    static const char *const folders[] = {"run", "run/qemu", RUN, "snapshots", "snapshots/s1"};

    root = mkdtemp(cc_arena_strdup(&arena, "/tmp/cocoon-disk-space-XXXXXX"));
    ck_assert_ptr_nonnull(root);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(folders); i++)
        ck_assert_int_eq(mkdir(at(folders[i]), 0700), 0);
    host = (struct vk_host_disk){
        vk_cocoon_cli_new(&(struct vk_cocoon_cli_options){.binary = "cocoon", .restore_mode = "mmap"}), root,
        at("snapshots")};
    port = vk_host_disk_port(&host);
    CASES[*(int *)index]();
    vk_cocoon_cli_free(host.cli);
    vk_staging_remove(root);
    cc_arena_done(&arena);
}

START_TEST(disk_space__measures) {
    cc_test_run(run, &_i);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_add_loop_test(tcase, disk_space__measures, 0, (int)CC_ARRAY_LENGTH(CASES));
    return cc_test_main("runtime disk space", tcase);
}
