#include "runtime/host_memory.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/qemu_layout.h"
#include "meta/runtime.h"

#define FILE_BYTES_MAX 65536
#define FIELD_KIB_MAX (INT64_C(1) << 40)
#define AGENT_ORDER (-999) /* as the kubelet's, and below that of every pod */

/* --- /proc -------------------------------------------------------------------------------------------------------- */

/* The caller releases *ret in any case. */
static bool read_file(const char *directory, const char *name, struct cc_buf *ret) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", directory, name);

    cc_buf_init(ret, FILE_BYTES_MAX);
    return cc_file_read(path, ret, NULL) == 0 && ret->len > 0;
}

/* Returns the bytes of a line such as "RssAnon:   12 kB", or 0 if there is no line with that label. */
static int64_t field_number(const struct cc_buf *text, const char *label, int64_t max) {
    const char *line = strstr(text->data, label);
    int64_t number = 0;

    if (!line)
        return 0;
    line += strlen(label);
    line += strspn(line, " \t");
    char *digits cc_cleanup(cc_free_p) = cc_xstrndup(line, strspn(line, "0123456789"));

    return cc_parse_int64(digits, 0, max, &number) ? number : 0;
}

static int64_t field_bytes(const struct cc_buf *text, const char *label) {
    return field_number(text, label, FIELD_KIB_MAX) * 1024;
}

static char *process_of(const struct vk_vm *vm) {
    return cc_xasprintf("/proc/%lld", (long long)vm->pid);
}

static int64_t ram_file_bytes(const char *process) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/fd/%d", process, CC_QEMU_MEMORY_FD);
    struct stat status;

    return stat(path, &status) == 0 ? (int64_t)status.st_blocks * S_BLKSIZE : 0;
}

static void write_order(const char *process, int order) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/oom_score_adj", process);
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_WRONLY | O_CLOEXEC);

    if (fd >= 0)
        cc_ignore(dprintf(fd, "%d", order), "without CAP_SYS_RESOURCE, the kernel may refuse a lower value");
}

/* --- the port ----------------------------------------------------------------------------------------------------- */

static bool measure(void *ctx CC_UNUSED, int64_t *ret_total, int64_t *ret_available) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    if (!read_file("/proc", "meminfo", &text) || !strstr(text.data, "\nMemAvailable:"))
        return false;
    *ret_total = field_bytes(&text, "MemTotal:") - field_bytes(&text, "\nHugetlb:");
    *ret_available = field_bytes(&text, "\nMemAvailable:");
    return *ret_total > 0;
}

/* cocoon-qemu copies a snapshot into the RAM's file before QEMU starts, so QEMU has not mapped all of that file. */
static bool describe(void *ctx CC_UNUSED, const struct vk_vm *vm, struct vk_guest_memory *ret) {
    char *process cc_cleanup(cc_free_p) = process_of(vm);
    struct cc_buf status cc_cleanup(cc_buf_done);

    if (!read_file(process, "status", &status))
        return false;
    int64_t shared = field_bytes(&status, "\nRssShmem:");
    int64_t unmapped = cc_hypervisor_is_cocoon_qemu(vm->hypervisor) ? MAX(0, ram_file_bytes(process) - shared) : 0;

    *ret = (struct vk_guest_memory){field_bytes(&status, "\nRssAnon:") + shared + unmapped, unmapped};
    return true;
}

static bool mentions(const struct cc_buf *words, const char *text) {
    return !cc_text_is_empty(text) && memmem(words->data, words->len, text, strlen(text));
}

/* The command line is checked first, because the record's pid may belong to another process by now. Every hypervisor
 * has the VM's id or name in its arguments. */
static void set_kill_order(void *ctx, const struct vk_vm *vm, int order) {
    const struct vk_proc_memory *state = ctx;
    char *process cc_cleanup(cc_free_p) = process_of(vm);
    struct cc_buf words cc_cleanup(cc_buf_done);

    if (read_file(process, "cmdline", &words) && (mentions(&words, vm->id) || mentions(&words, vm->name)))
        write_order(process, order == VK_KILL_ORDER_DEFAULT ? state->default_order : order);
}

struct vk_host_memory vk_host_memory_port(struct vk_proc_memory *state) {
    static const struct vk_host_memory_ops ops = {measure, describe, set_kill_order};
    struct cc_buf text cc_cleanup(cc_buf_done);
    char *trimmed cc_cleanup(cc_free_p) =
        cc_text_trim(read_file("/proc/self", "oom_score_adj", &text) ? text.data : "");
    int32_t own = 0;

    cc_ignore(cc_parse_int32(trimmed, -VK_KILL_ORDER_MAX, 0, &own), "a higher value counts as 0");
    state->default_order = own;
    write_order("/proc/self", MIN(own, AGENT_ORDER));
    return (struct vk_host_memory){&ops, state};
}

int64_t vk_host_available_memory(void) {
    int64_t total, available;

    return measure(NULL, &total, &available) ? available : 0;
}

/* Where a base is mapped over the RAM's file, the changed pages are anonymous memory, which includes QEMU's own. */
int64_t vk_process_written_bytes(const struct vk_vm *vm) {
    char *process cc_cleanup(cc_free_p) = process_of(vm);
    struct cc_buf io cc_cleanup(cc_buf_done) = {0};

    return read_file(process, "io", &io) ? field_number(&io, "\nwrite_bytes:", INT64_MAX / 2) : 0;
}

int64_t vk_qemu_memory_to_save(const struct vk_vm *vm, bool is_mapped) {
    char *process cc_cleanup(cc_free_p) = process_of(vm);
    struct cc_buf status cc_cleanup(cc_buf_done) = {0};
    int64_t bytes = ram_file_bytes(process);

    if (is_mapped && read_file(process, "status", &status))
        bytes += field_bytes(&status, "\nRssAnon:") + field_bytes(&status, "\nVmSwap:");
    return bytes;
}
