/* Preloaded into vk-cocoon by nft_faults.py: disturbs its nftables transactions while a file exists in the directory
 * $NFT_FAULTS.
 *   hold     the transaction waits
 *   broken   it fails with EPROTONOSUPPORT
 *   stop     the process stops itself once the kernel has applied it */
#include <errno.h>
#include <limits.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netlink.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

static bool is_set(const char *fault) {
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/%s", getenv("NFT_FAULTS"), fault);
    return access(path, F_OK) == 0;
}

static bool has_own_network(void) {
    struct stat own, of_process;

    return stat("/proc/thread-self/ns/net", &own) == 0 && stat("/proc/self/ns/net", &of_process) == 0 &&
           own.st_ino != of_process.st_ino;
}

/* The agent's main thread also sends transactions, for the failsafe and for probes, and so does the thread that tries
 * the kernel in a namespace of its own. Those are left alone. */
static bool is_update(int fd, const void *bytes, size_t count) {
    struct nlmsghdr header;
    int domain = 0;

    if (gettid() == getpid() || count < sizeof header ||
        getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &(socklen_t){sizeof domain}) != 0)
        return false;
    memcpy(&header, bytes, sizeof header);
    return domain == AF_NETLINK && header.nlmsg_type == NFNL_MSG_BATCH_BEGIN && !has_own_network();
}

ssize_t send(int fd, const void *buf, size_t n, int flags) {
    if (!is_update(fd, buf, n))
        return sendto(fd, buf, n, flags, NULL, 0);
    while (is_set("hold"))
        usleep(10000);
    if (is_set("broken")) {
        errno = EPROTONOSUPPORT;
        return -1;
    }
    ssize_t sent = sendto(fd, buf, n, flags, NULL, 0);

    if (sent >= 0 && is_set("stop"))
        raise(SIGSTOP);
    return sent;
}
