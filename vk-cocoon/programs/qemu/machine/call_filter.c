#include "machine/call_filter.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/filter.h>
#include <linux/if_tun.h>
#include <linux/seccomp.h>
#include <linux/sockios.h>
#include <linux/userfaultfd.h>
#include <signal.h>
#include <stddef.h>
#include <sys/ioctl.h>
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
/* For any other system call, FOR_CALL skips the next `instructions`. Those must end the filter, because they replace
 * the call's number with an argument. */
#define FOR_CALL(call, instructions) BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, instructions)
#define REFUSE_SIGCONT(call, argument) FOR_CALL(call, 4), LOAD(argument), IF_EQUAL(SIGCONT), FAIL(EPERM), ALLOW
#define REFUSE_SIGCONT_FOR(call, option, value, argument)                                                              \
    FOR_CALL(call, 7), LOAD(option), IF_NOT_EQUAL(value), ALLOW, LOAD(argument), IF_EQUAL(SIGCONT), FAIL(EPERM), ALLOW

/* The low half of an ioctl's request is its type and number. The requests of terminals have the same type as those of
 * taps, but lower numbers. */
#define KEEP_LOW_HALF BPF_STMT(BPF_ALU | BPF_AND | BPF_K, 0xFFFF)
#define FIRST_TAP_REQUEST (TUNSETNOCSUM & 0xFFFF)
#define FIRST_SOCKET_REQUEST (SOCK_IOC_TYPE << 8)
#define END_OF_TYPE(request) (((request) | 0xFF) + 1)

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
        FOR_CALL(SYS_socket, 4), LOAD(args[0]), IF_EQUAL(AF_UNIX), ALLOW, FAIL(EACCES),
        FOR_CALL(SYS_userfaultfd, 4), LOAD(args[0]), IF_EQUAL(O_CLOEXEC | UFFD_USER_MODE_ONLY), ALLOW, FAIL(ENOSYS),

        /* These two take their signal from memory, which a filter cannot read. */
        IF_EQUAL(SYS_timer_create),     FAIL(ENOSYS),
        IF_EQUAL(SYS_mq_notify),        FAIL(ENOSYS),
        REFUSE_SIGCONT(SYS_kill, args[1]),
        REFUSE_SIGCONT(SYS_tkill, args[1]),
        REFUSE_SIGCONT(SYS_tgkill, args[2]),
        REFUSE_SIGCONT(SYS_rt_sigqueueinfo, args[1]),
        REFUSE_SIGCONT(SYS_rt_tgsigqueueinfo, args[2]),
        REFUSE_SIGCONT(SYS_pidfd_send_signal, args[1]),
        REFUSE_SIGCONT_FOR(SYS_fcntl, args[1], F_SETSIG, args[2]),
        REFUSE_SIGCONT_FOR(SYS_prctl, args[0], PR_SET_PDEATHSIG, args[1]),

        IF_NOT_EQUAL(SYS_ioctl),        ALLOW,
        LOAD(args[1]),
        IF_EQUAL(TUNGETIFF),            ALLOW,
        IF_EQUAL(TUNGETFEATURES),       ALLOW,
        IF_EQUAL(TUNSETOFFLOAD),        ALLOW,
        IF_EQUAL(TUNSETSNDBUF),         ALLOW,
        IF_EQUAL(TUNGETVNETHDRSZ),      ALLOW,
        IF_EQUAL(TUNSETVNETHDRSZ),      ALLOW,
        IF_EQUAL(TUNSETVNETLE),         ALLOW,
        IF_EQUAL(TUNSETVNETBE),         ALLOW,
        IF_EQUAL(TUNSETSTEERINGEBPF),   ALLOW,
        KEEP_LOW_HALF,
        IF_AT_LEAST(END_OF_TYPE(FIRST_SOCKET_REQUEST)), ALLOW,
        IF_AT_LEAST(FIRST_SOCKET_REQUEST),              FAIL(EPERM),
        IF_AT_LEAST(END_OF_TYPE(FIRST_TAP_REQUEST)),    ALLOW,
        IF_AT_LEAST(FIRST_TAP_REQUEST),                 FAIL(EPERM),
        ALLOW,
    };
    /* clang-format on */
    struct sock_fprog program = {.len = sizeof rules / sizeof *rules, .filter = rules};
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program) == 0;
}
