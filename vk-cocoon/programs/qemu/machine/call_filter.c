#include "machine/call_filter.h"

#include <errno.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>

#if defined(__x86_64__)
#define OWN_ARCHITECTURE AUDIT_ARCH_X86_64
#elif defined(__aarch64__)
#define OWN_ARCHITECTURE AUDIT_ARCH_AARCH64
#else
#error "the jail's filter knows x86-64 and arm64"
#endif
#define FIRST_X32_CALL 0x40000000

/* Of an argument it loads the low half, which is all that the kernel reads of an int. */
#define LOAD(field) BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define ALLOW BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)
#define FAIL(error) BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | (error))
/* Each of these decides whether the next instruction runs. */
#define IF_EQUAL(value) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 0, 1)
#define IF_NOT_EQUAL(value) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, value, 1, 0)
#define IF_AT_LEAST(value) BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, value, 0, 1)

bool call_filter_install(void) {
    /* clang-format off */
    struct sock_filter rules[] = {
        /* The 32-bit conventions number the calls differently. */
        LOAD(arch),
        IF_NOT_EQUAL(OWN_ARCHITECTURE), FAIL(ENOSYS),
        LOAD(nr),
        IF_AT_LEAST(FIRST_X32_CALL),    FAIL(ENOSYS),
        IF_EQUAL(SYS_io_uring_setup),   FAIL(ENOSYS),
        IF_EQUAL(SYS_keyctl),           FAIL(ENOSYS),
        IF_EQUAL(SYS_add_key),          FAIL(ENOSYS),
        IF_EQUAL(SYS_request_key),      FAIL(ENOSYS),
        IF_NOT_EQUAL(SYS_socket),       ALLOW,
        LOAD(args[0]),
        IF_EQUAL(AF_UNIX),              ALLOW,
        FAIL(EACCES),
    };
    /* clang-format on */
    struct sock_fprog program = {.len = sizeof rules / sizeof *rules, .filter = rules};
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}
