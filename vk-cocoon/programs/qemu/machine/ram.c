#include "machine/ram.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/child.h"
#include "machine/platform.h"
#include "machine/relay.h"
#include "machine/remap.h"
#include "machine/saved_file.h"
#include "machine/space.h"
#include "store/store.h"

#define HUGE_PAGE_BYTES (2 << 20)
/* A mapped guest gets a huge page for a unit in which the delta has at least this much data. */
#define DENSE_BYTES (REMAP_UNIT_BYTES / 8 * 7)
#define NEW_BASE RAM_BASE ".new"
/* Keys of the private part of a VM's record. The file's identity moves from the first to the second before the guest is
 * mapped. Older releases would save the empty file as its memory, and refuse to without the first key. */
#define FILE_IN_USE "memory"
#define FILE_REPLACED "replaced_memory"
#define ADDRESS "ram_address"
#define HAS_LIBRARY "has_remap_library"

static json_t *process_of(const json_t *vm) {
    return cc_json_member(vm, store_name());
}

struct ram ram_of(const json_t *vm) {
    return (struct ram){(pid_t)cc_json_int(vm, "pid", 0), cc_json_int(process_of(vm), ADDRESS, 0),
                        cc_json_int(cc_json_member(vm, "config"), "memory", 0)};
}

bool ram_is_mapped(const json_t *vm) {
    return json_object_get(process_of(vm), FILE_REPLACED) != NULL;
}

/* A memfd gets huge pages only if the host's shmem_enabled says so, which by default it does not. This is a file on a
 * tmpfs of its own, which is mounted nowhere. -1 if the kernel refuses. Linux 6.1 charges a huge page to the tmpfs for
 * each thread that faults on it at once, and a fault that finds the tmpfs full ends the guest, so it has room to spare.
 */
static int create_huge_file(int64_t bytes) {
    char *size cc_cleanup(cc_free_p) = cc_xasprintf("%lld", 2 * (long long)bytes);
    int context cc_cleanup(cc_fd_close_p) = fsopen("tmpfs", FSOPEN_CLOEXEC);
    if (context < 0 || fsconfig(context, FSCONFIG_SET_STRING, "huge", "advise", 0) ||
        fsconfig(context, FSCONFIG_SET_STRING, "size", size, 0) ||
        fsconfig(context, FSCONFIG_CMD_CREATE, NULL, NULL, 0))
        return -1;
    int root cc_cleanup(cc_fd_close_p) = fsmount(context, FSMOUNT_CLOEXEC, MOUNT_ATTR_NOEXEC);
    int file = root < 0 ? -1 : openat(root, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    if (file >= 0 && ftruncate(file, bytes))
        cc_fd_close_p(&file);
    return file;
}

static int create_sealed_file(int64_t bytes) {
    int file = memfd_create("guest", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (file < 0 || ftruncate(file, bytes) || fcntl(file, F_ADD_SEALS, F_SEAL_GROW | F_SEAL_SHRINK | F_SEAL_SEAL))
        die("launch: create the guest's memory: %m");
    return file;
}

/* For each unit, REMAP_BASE if the snapshot has any data of the base there, or else REMAP_ANONYMOUS. Caller frees. */
static char *units_of_base(const struct cc_layered_file *saved) {
    const struct cc_layered_extents *extents = &saved->extents;
    char *units = cc_xcalloc((size_t)howmany(extents->file_bytes, REMAP_UNIT_BYTES), 1);
    for (struct run run = {0}; next_run(saved->base, &run);) {
        for (int64_t at = run.offset; at < MIN(run.offset + run.length, extents->file_bytes);) {
            size_t next = cc_layered_extents_find(extents, at);
            if (next < extents->count && extents->items[next].offset <= at) {
                at = extents->items[next].offset + extents->items[next].length;
            } else {
                units[at / REMAP_UNIT_BYTES] = REMAP_BASE;
                at += REMAP_UNIT_BYTES - at % REMAP_UNIT_BYTES;
            }
        }
    }
    return units;
}

/* Like units_of_base, but REMAP_SPARSE where a huge page would hold little data of the delta. */
static char *units_of_snapshot(const struct cc_layered_file *saved) {
    char *units = units_of_base(saved);
    for (int64_t i = 0, unit = -1, filled = 0; i < (int64_t)saved->extents.count; i++) {
        const struct cc_layered_extent extent = saved->extents.items[i];
        if (extent.delta_offset == CC_LAYERED_ZERO)
            continue;
        for (int64_t at = extent.offset, end = at + extent.length, count; at < end; at += count) {
            count = MIN(end - at, REMAP_UNIT_BYTES - at % REMAP_UNIT_BYTES);
            filled = count + (unit == at / REMAP_UNIT_BYTES ? filled : 0);
            unit = at / REMAP_UNIT_BYTES;
            if (units[unit] != REMAP_BASE)
                units[unit] = filled < DENSE_BYTES ? REMAP_SPARSE : REMAP_ANONYMOUS;
        }
    }
    return units;
}

struct memory_load {
    const json_t *vm;
    const char *files;
    int memory;
};

static void allocate_huge_pages(void *mapping, struct cc_layered_extent extent) {
    if (extent.delta_offset == CC_LAYERED_ZERO)
        return;
    for (int64_t at = extent.offset; at < extent.offset + extent.length; at += HUGE_PAGE_BYTES - at % HUGE_PAGE_BYTES)
        madvise((char *)mapping + at - at % PAGE_BYTES, PAGE_BYTES, MADV_POPULATE_WRITE);
}

/* Allocates a huge page wherever the snapshot has data, as the guest had one there when it booted. That takes a page
 * fault: on Linux 6.14 to 6.17, a write gets no page that is larger than itself. A failure only leaves small pages. */
static void prepare_huge_pages(const struct cc_layered_file *saved, const struct changes *changes, int memory) {
    size_t bytes = (size_t)changes->file_bytes;
    char *units cc_cleanup(cc_free_p) = units_of_base(saved);
    void *mapping = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, memory, 0);
    if (mapping == MAP_FAILED)
        return;
    madvise(mapping, bytes, MADV_HUGEPAGE);
    for (int64_t at = 0; at < changes->file_bytes; at += REMAP_UNIT_BYTES)
        if (units[at / REMAP_UNIT_BYTES] == REMAP_BASE)
            allocate_huge_pages(mapping, (struct cc_layered_extent){at, PAGE_BYTES, 0});
    changes->walk(changes, (struct visitor){allocate_huge_pages, mapping});
    munmap(mapping, bytes);
}

/* A page stays charged to the cgroup of the process that first wrote it. */
static void load_memory(void *ctx) {
    const struct memory_load *load = ctx;
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(load->files, MEMORY_FILE);
    const struct changes changes = saved_changes(&saved, MEMORY_FILE);
    cgroup_charge_caller(load->vm);
    if (platform_uses_kvm(load->vm))
        prepare_huge_pages(&saved, &changes, load->memory);
    changes_flatten(&changes, load->memory, false);
}

int ram_create(const json_t *vm, const char *files) {
    int64_t bytes = ram_of(vm).bytes;
    int memory = platform_uses_kvm(vm) ? create_huge_file(bytes) : -1;
    if (memory < 0)
        memory = create_sealed_file(bytes);
    if (files)
        child_call(load_memory, &(struct memory_load){vm, files, memory}, "launch: load the guest's memory");
    return memory;
}

static json_t *file_identity(int fd) {
    struct stat status;
    if (fd < 0 || fstat(fd, &status))
        die("open the guest's memory: %m");
    return json_pack("[I,I]", (json_int_t)status.st_dev, (json_int_t)status.st_ino);
}

void ram_record(json_t *vm, int memory) {
    cc_json_set_new(process_of(vm), FILE_IN_USE, file_identity(memory));
}

void ram_record_mappings(json_t *vm, int memory, int library) {
    struct ram ram = ram_of(vm);
    ram.address = ram_find_mapping(ram.pid, memory, ram.bytes);
    cc_json_set_int(process_of(vm), ADDRESS, ram.address);
    cc_json_set_bool(process_of(vm), HAS_LIBRARY, ram.address && ram_find_mapping(ram.pid, library, 0));
}

int ram_open_file(const json_t *vm) {
    char path[PATH_BYTES];
    path_of(path, "/proc/%d/fd/%d", ram_of(vm).pid, REMAP_MEMORY_FD);
    /* A compromised QEMU could put any file of the host behind that number. */
    int handle cc_cleanup(cc_fd_close_p) = open(path, O_PATH | O_CLOEXEC);
    json_t *identity cc_cleanup(cc_json_decref_p) = file_identity(handle);
    if (!json_equal(identity, json_object_get(process_of(vm), ram_is_mapped(vm) ? FILE_REPLACED : FILE_IN_USE)))
        die("save: %s is not the memory of vm %s", path, vm_name(vm));
    path_of(path, "/proc/self/fd/%d", handle);
    int memory = open(path, O_RDONLY | O_CLOEXEC);
    if (memory < 0)
        die("save: open the memory of vm %s: %m", vm_name(vm));
    return memory;
}

void ram_release(const char *directory) {
    remove_file(directory, NEW_BASE);
    remove_file(directory, RAM_HASHES);
    remove_file(directory, RAM_BASE);
}

/* A save compares the guest's mappings with this link, so it may change before they do. */
static bool take_base(int base, const char *directory, const char *files) {
    remove_file(directory, NEW_BASE);
    if (!link_file(base, directory, NEW_BASE))
        return false;
    saved_protect_base(base);
    saved_take_hashes(files, MEMORY_FILE, directory, RAM_HASHES);
    rename_file(directory, NEW_BASE, RAM_BASE);
    return true;
}

static void record_as_mapped(json_t *vm) {
    if (ram_is_mapped(vm))
        return;
    json_object_set(process_of(vm), FILE_REPLACED, json_object_get(process_of(vm), FILE_IN_USE));
    json_object_del(process_of(vm), FILE_IN_USE);
}

/* Anonymous memory is zero already. */
static bool write_delta(struct ram ram, struct cc_layered_file *saved, const char *units) {
    static char chunk[CHUNK_BYTES], zeros[CHUNK_BYTES];
    const struct changes changes = saved_changes(saved, MEMORY_FILE);
    for (size_t i = 0; i < saved->extents.count; i++) {
        const struct cc_layered_extent extent = saved->extents.items[i];
        bool is_zero = extent.delta_offset == CC_LAYERED_ZERO;
        for (int64_t at = extent.offset, end = at + extent.length, count; at < end; at += count) {
            count = MIN(end - at, CHUNK_BYTES - at % CHUNK_BYTES);
            if (!is_zero)
                changes.read(&changes, extent.delta_offset + at - extent.offset, chunk, (size_t)count);
            if ((!is_zero || units[at / REMAP_UNIT_BYTES] == REMAP_BASE) &&
                !ram_write(ram, at, is_zero ? zeros : chunk, (size_t)count))
                return false;
        }
    }
    return true;
}

/* The kernel must show the requested mappings, and then a write to the first page. */
static bool verify(struct ram ram, int base, int memory, const char *units) {
    char page[PAGE_BYTES];
    if (!ram_read(ram, 0, page, sizeof page) || !ram_write(ram, 0, page, sizeof page))
        return false;
    uint8_t *states cc_cleanup(cc_free_p) = ram_scan(ram, base, memory);
    if (!states)
        return false;
    errno = EPROTO;
    for (int64_t i = 1; i < ram.bytes / PAGE_BYTES; i++) {
        bool has_base = units[i * PAGE_BYTES / REMAP_UNIT_BYTES] == REMAP_BASE;
        /* The write may have allocated a huge page. */
        if (has_base ? states[i] != PAGE_OF_BASE : states[i] != PAGE_ZERO && states[i] != PAGE_NEW)
            return false;
    }
    return page_is_written(states[0]);
}

bool ram_can_keep_base(const char *directory, const char *files) {
    if (space_can_spare(directory, 0))
        return true;
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, MEMORY_FILE);
    struct stat status;
    return fstat(saved.base, &status) == 0 && status.st_nlink > 1;
}

bool ram_map(json_t *vm, const char *directory, const char *files) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, MEMORY_FILE);
    char *units cc_cleanup(cc_free_p) = units_of_snapshot(&saved);
    int memory cc_cleanup(cc_fd_close_p) = ram_open_file(vm);
    int lock cc_cleanup(cc_fd_close_p) = relay_hold(directory);
    struct ram ram = ram_of(vm);
    record_as_mapped(vm);
    errno = ELIBACC;
    return cc_json_bool(process_of(vm), HAS_LIBRARY) && take_base(saved.base, directory, files) &&
           remap(directory, ram, units, saved.base, lock) && verify(ram, saved.base, memory, units) &&
           write_delta(ram, &saved, units);
}

/* A rebase cannot be undone, so this first checks that the kernel reports a page that was just read. */
bool ram_can_rebase(const json_t *vm) {
    char page[PAGE_BYTES];
    struct ram ram = ram_of(vm);
    return cc_json_bool(process_of(vm), HAS_LIBRARY) && ram_read(ram, 0, page, sizeof page) && ram_is_reported(ram);
}

void ram_rebase(json_t *vm, const char *directory, const char *files, int lock) {
    struct cc_layered_file saved cc_cleanup(cc_layered_close) = saved_open(files, MEMORY_FILE);
    char *units cc_cleanup(cc_free_p) = units_of_base(&saved);
    /* QEMU tells even a paused guest that its port was closed. The snapshot may lack that write. */
    bool is_unchanged = relay_is_connected(directory);
    errno = ENOTCONN;
    if (is_unchanged && take_base(saved.base, directory, files)) {
        record_as_mapped(vm);
        vm_save(vm, "running");
        if (remap(directory, ram_of(vm), units, saved.base, lock))
            return;
    }
    fprintf(stderr, "warning: vm %s keeps its own copy of its memory: %m\n", vm_name(vm));
}
