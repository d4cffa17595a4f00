#include "support/privileges.h"

#include <check.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

bool cc_test_needs(bool is_met, const char *need) {
    const char *test = tcase_name();

    if (!is_met) /* unbuffered, or each child that Check forks would print it again */
        dprintf(STDOUT_FILENO, "skipped: %s: it needs %s\n", test ? test : "a group of tests", need);
    return is_met;
}

bool cc_test_can_unshare_network(void) {
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP};
    pid_t child = fork();
    int status = 1;

    if (child == 0)
        _exit(unshare(CLONE_NEWNET) != 0 || ioctl(socket(AF_INET, SOCK_DGRAM, 0), SIOCSIFFLAGS, &loopback) != 0);
    return child > 0 && waitpid(child, &status, 0) == child && status == 0;
}
