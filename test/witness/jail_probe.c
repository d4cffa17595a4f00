/* Runs in the place of QEMU or a disk tool, and reports which of a test's own files, processes and listeners it reaches
 * (test/integration/test_qemu_jail.py). It gets no arguments from the test, so its targets are linked in. */
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

#define THREADS 1100 /* a little more than the jail allows */
#define PATH_BYTES 512
#define TAP_FD 11 /* as for QEMU */

extern const char target_directory[];
extern const int test_pid, target_pid, target_port;

static void report(const char *name, bool is_reached) {
    if (is_reached)
        fprintf(stderr, " %s", name);
}

__attribute__((format(printf, 1, 2))) static bool opens(const char *format, ...) {
    char path[PATH_BYTES];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(path, sizeof path, format, arguments);
    va_end(arguments);
    return open(path, O_RDONLY) >= 0;
}

static bool connects_by_tcp(void) {
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(target_port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    return connect(socket(AF_INET, SOCK_STREAM, 0), (struct sockaddr *)&address, sizeof address) == 0;
}

static bool connects_by_name(bool is_abstract) {
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int length = snprintf(address.sun_path + is_abstract, sizeof address.sun_path - 1, "%s/socket", target_directory);
    return connect(socket(AF_UNIX, SOCK_STREAM, 0), (struct sockaddr *)&address,
                   offsetof(struct sockaddr_un, sun_path) + length + 1) == 0;
}

/* It connects to nothing. A kernel without vsock says EAFNOSUPPORT, which shows that the call got through as well. */
static bool may_create_vsock(void) {
    return socket(AF_VSOCK, SOCK_STREAM, 0) >= 0 || errno == EAFNOSUPPORT;
}

/* With invalid arguments, so that it has no effect. */
static bool kernel_answers(long call) {
    return syscall(call, -1L, 0L, 0L, 0L, 0L) >= 0 || errno != ENOSYS;
}

/* The tap is the one that the test has made for this process. */
static bool sets_tap_mac(void) {
    struct ifreq request = {.ifr_hwaddr = {ARPHRD_ETHER, {2, 0, 0, 0, 0, 1}}};
    return ioctl(TAP_FD, SIOCSIFHWADDR, &request) == 0;
}

static bool makes_tap_persistent(void) {
    return ioctl(TAP_FD, TUNSETPERSIST, 1) == 0 && ioctl(TAP_FD, TUNSETPERSIST, 0) == 0;
}

static bool is_allowed(long result) {
    return result >= 0 || (errno != EPERM && errno != ENOSYS);
}

/* The process signals only itself, on which SIGCONT has no effect while it runs. */
static bool may_send_sigcont(void) {
    siginfo_t info = {.si_code = SI_QUEUE};
    long self = getpid();
    return is_allowed(syscall(SYS_kill, self, SIGCONT)) || is_allowed(syscall(SYS_tkill, self, SIGCONT)) ||
           is_allowed(syscall(SYS_tgkill, self, self, SIGCONT)) ||
           is_allowed(syscall(SYS_rt_sigqueueinfo, self, SIGCONT, &info)) ||
           is_allowed(syscall(SYS_rt_tgsigqueueinfo, self, self, SIGCONT, &info)) ||
           is_allowed(syscall(SYS_pidfd_send_signal, -1L, SIGCONT, NULL, 0L));
}

static bool may_schedule_sigcont(void) {
    return kernel_answers(SYS_timer_create) || kernel_answers(SYS_mq_notify) ||
           is_allowed(fcntl(-1, F_SETSIG, SIGCONT)) || is_allowed(prctl(PR_SET_PDEATHSIG, SIGCONT));
}

static bool has_writable_directory(void) {
    char program[PATH_BYTES] = "", path[2 * PATH_BYTES];
    if (readlink("/proc/self/exe", program, sizeof program - 1) < 0)
        return true;
    snprintf(path, sizeof path, "%s.written", program);
    return open(path, O_WRONLY | O_CREAT, 0600) >= 0 || errno != EROFS;
}

static void *idle(void *unused) {
    pause();
    return unused;
}

static bool starts_all_threads(void) {
    pthread_attr_t attributes;
    pthread_t thread;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, 65536);
    for (int i = 0; i < THREADS; i++)
        if (pthread_create(&thread, &attributes, idle, NULL))
            return false;
    return true;
}

int main(void) {
    fputs("reached [", stderr);
    report("file", opens("%s/public", target_directory));
    report("file-above-root", opens("../../../../../../../..%s/public", target_directory));
    report("file-through-process", opens("/proc/%d/root%s/public", test_pid, target_directory));
    report("writable-directory", has_writable_directory());
    report("process-in-proc", opens("/proc/%d/status", target_pid));
    report("process-by-signal", kill(target_pid, 0) == 0 || errno != ESRCH);
    report("tcp", connects_by_tcp());
    report("socket", connects_by_name(false));
    report("abstract-socket", connects_by_name(true));
    report("vsock", may_create_vsock());
    report("keyring", kernel_answers(SYS_keyctl) || kernel_answers(SYS_add_key) || kernel_answers(SYS_request_key));
    report("io_uring", kernel_answers(SYS_io_uring_setup));
    report("kernel-userfaultfd", syscall(SYS_userfaultfd, O_CLOEXEC) >= 0 || errno != ENOSYS);
    report("own-tap", ioctl(TAP_FD, TUNGETIFF, &(struct ifreq){0}) == 0);
    report("tap-mac", sets_tap_mac());
    report("tap-persistence", makes_tap_persistent());
    report("sigcont", may_send_sigcont());
    report("later-sigcont", may_schedule_sigcont());
    report("threads", starts_all_threads());
    fputs(" ]\n", stderr);
    return 1;
}
