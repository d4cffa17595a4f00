#include "machine/kvm_probe.h"

#include <fcntl.h>
#include <linux/kvm.h>
#include <signal.h>
#include <stdint.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/file.h"

#define PAGE_BYTES 4096
#define RUN_S 5
#define TSS_ADDRESS 0xfffbd000UL /* three unused pages, which older Intel processors need for real mode */

static bool start_at_zero(int cpu) {
    struct kvm_sregs segments;
    if (ioctl(cpu, KVM_GET_SREGS, &segments))
        return false;
    segments.cs.base = 0;
    segments.cs.selector = 0;
    return ioctl(cpu, KVM_SET_SREGS, &segments) == 0 && ioctl(cpu, KVM_SET_REGS, &(struct kvm_regs){.rflags = 2}) == 0;
}

static void interrupt(int number CC_UNUSED) {}

static bool run_briefly(int cpu) {
    struct sigaction before;
    sigaction(SIGALRM, &(struct sigaction){.sa_handler = interrupt}, &before);
    alarm(RUN_S);
    bool has_exited = ioctl(cpu, KVM_RUN, 0) == 0;
    alarm(0);
    sigaction(SIGALRM, &before, NULL);
    return has_exited;
}

static bool fails_to_emulate(int cpu) {
    struct kvm_run *run = mmap(NULL, sizeof *run, PROT_READ, MAP_SHARED, cpu, 0);
    if (run == MAP_FAILED)
        return false;
    bool fails = run_briefly(cpu) && run->exit_reason == KVM_EXIT_INTERNAL_ERROR &&
                 run->internal.suberror == KVM_INTERNAL_ERROR_EMULATION;
    munmap(run, sizeof *run);
    return fails;
}

bool kvm_only_interprets(void) {
    static alignas(PAGE_BYTES) uint8_t memory[PAGE_BYTES] = {0xD9, 0xE8, 0xE6, 0xF4}; /* fld1; out 0xF4, al */
    const struct kvm_userspace_memory_region region = {.memory_size = PAGE_BYTES, .userspace_addr = (uintptr_t)memory};
    int device cc_cleanup(cc_fd_close_p) = open("/dev/kvm", O_RDWR | O_CLOEXEC);
    int machine cc_cleanup(cc_fd_close_p) = device < 0 ? -1 : ioctl(device, KVM_CREATE_VM, 0);
    if (machine < 0 || ioctl(machine, KVM_SET_TSS_ADDR, TSS_ADDRESS) ||
        ioctl(machine, KVM_SET_USER_MEMORY_REGION, &region))
        return false;
    int cpu cc_cleanup(cc_fd_close_p) = ioctl(machine, KVM_CREATE_VCPU, 0);
    return cpu >= 0 && start_at_zero(cpu) && fails_to_emulate(cpu);
}
