#include "machine/test_machine.h"

#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "host/util.h"
#include "machine/child.h"
#include "machine/program.h"

#define PROBE_S 20
#define FIRMWARE_BYTES 65536
#define PROBE_STATUS 85 /* isa-debug-exit: 2 * 42 + 1 */

const char *test_machine_run(const char *machine, const char *cpu, const char *topology) {
    static const uint8_t reset_vector[16] = {0xB0, 42, 0xE6, 0xF4, 0xF4}; /* mov al, 42; out 0xF4, al; hlt */
    char *smp cc_cleanup(cc_free_p) = cc_xasprintf("2%s", topology);
    const char *const words[] = {QEMU_PROGRAM,
                                 "-nodefaults",
                                 "-no-user-config",
                                 "-display",
                                 "none",
                                 "-machine",
                                 machine,
                                 "-accel",
                                 "kvm",
                                 "-cpu",
                                 cpu,
                                 "-smp",
                                 smp,
                                 "-bios",
                                 JAIL_PATH(3),
                                 "-device",
                                 "isa-debug-exit,iobase=0xf4",
                                 NULL};
    int firmware cc_cleanup(cc_fd_close_p) = memfd_create("firmware", MFD_CLOEXEC);
    if (pwrite(firmware, reset_vector, sizeof reset_vector, FIRMWARE_BYTES - sizeof reset_vector) < 0)
        die("test KVM: %m");
    int messages[2];
    messages_open(messages);
    pid_t pid = child_start(&(struct child){.words = words,
                                            .files = {-1, -1, messages[1], firmware},
                                            .file_count = 4,
                                            .uses_kvm = true,
                                            .ends_with_caller = true});
    const char *failure = child_wait_at_most(pid, PROBE_S) == PROBE_STATUS ? NULL : messages_read(messages[0]);
    close(messages[0]);
    close(messages[1]);
    return failure;
}
