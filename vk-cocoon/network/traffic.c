/* Frames wait in the socket until the next poll, and the kernel drops what does not fit. So a busy guest costs this
 * process no more than a quiet one. Connection tracking would not do: cocoon redirects a tap's frames past it. */
#include "network/traffic.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/filter.h>
#include <linux/if_packet.h>
#include <net/if.h>
#include <netinet/ether.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/runtime.h"
#include "network/frames.h"
#include "obs/log.h"

#define BUFFER_BYTES (128 * 1024) /* the kernel doubles it */
#define FRAMES_PER_POLL_MAX 1024

struct tap {
    int fd; /* -1 = not open */
    struct ether_addr mac;
    bool has_warned;
};
struct vk_traffic_watch {
    const struct vk_vm *vm; /* a reference */
    struct tap taps[];      /* one for each of its NICs */
};

struct opening {
    const char *namespace_path, *interface;
    int fd, error;
};

/* -1 with errno on failure. The socket has no protocol, and so receives nothing, until it is bound to the tap. */
static int open_socket(const char *interface) {
    struct sock_filter unicast_headers[] = {
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, 0),
        BPF_JUMP(BPF_JMP | BPF_JSET, 1, 0, 1),
        BPF_STMT(BPF_RET, 0),
        BPF_STMT(BPF_RET, VK_FRAME_HEADER_BYTES),
    };
    struct sock_fprog filter = {CC_ARRAY_LENGTH(unicast_headers), unicast_headers};
    struct sockaddr_ll address = {
        .sll_family = AF_PACKET, .sll_protocol = htons(ETH_P_ALL), .sll_ifindex = (int)if_nametoindex(interface)};
    int fd = address.sll_ifindex > 0 ? socket(AF_PACKET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, 0) : -1;

    if (fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter) == 0 &&
        setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &(int){BUFFER_BYTES}, sizeof(int)) == 0 &&
        bind(fd, (const struct sockaddr *)&address, sizeof address) == 0)
        return fd;
    cc_fd_close(fd);
    return -1;
}

/* In a thread that ends afterwards, so that nothing else ever runs in the VM's namespace. */
static void *open_in_namespace(void *argument) {
    struct opening *opening = argument;
    int namespace cc_cleanup(cc_fd_close_p) = open(opening->namespace_path, O_RDONLY | O_CLOEXEC);

    if (namespace >= 0 && setns(namespace, CLONE_NEWNET) == 0)
        opening->fd = open_socket(opening->interface);
    opening->error = errno;
    return NULL;
}

/* The taps of cocoon-qemu are in our network namespace, and those of the cocoon CLI in the hypervisor's. */
static char *tap_namespace(const struct vk_vm *vm) {
    if (cc_hypervisor_is_cocoon_qemu(vm->hypervisor))
        return cc_xstrdup("/proc/self/ns/net");
    return cc_xasprintf("/proc/%lld/ns/net", (long long)vm->pid);
}

static bool open_tap(struct tap *tap, const struct vk_vm *vm, const struct vk_nic *nic) {
    char *path cc_cleanup(cc_free_p) = tap_namespace(vm);
    struct opening opening = {.namespace_path = path, .interface = nic->tap, .fd = -1};
    pthread_t thread;
    int error = ether_aton_r(nic->mac, &tap->mac) ? pthread_create(&thread, NULL, open_in_namespace, &opening) : EINVAL;

    if (error == 0)
        pthread_join(thread, NULL);
    tap->fd = opening.fd;
    if (tap->fd < 0 && !tap->has_warned)
        cc_log_warn("cannot watch a vm's connections, so only the idle thresholds apply; check for CAP_SYS_ADMIN and "
                    "CAP_NET_RAW",
                    CC_KV("vm", vm->name), CC_KV("tap", nic->tap),
                    CC_KV("error", strerror(error ? error : opening.error)));
    tap->has_warned = tap->fd < 0;
    return tap->fd >= 0;
}

/* The route to an address of this host has that address as its source. Nothing is sent. */
static bool is_host(struct in_addr address) {
    struct sockaddr_in peer = {.sin_family = AF_INET, .sin_addr = address}, source = {0};
    socklen_t size = sizeof source;
    int fd cc_cleanup(cc_fd_close_p) = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);

    return fd >= 0 && connect(fd, (const struct sockaddr *)&peer, sizeof peer) == 0 &&
           getsockname(fd, (struct sockaddr *)&source, &size) == 0 && source.sin_addr.s_addr == address.s_addr;
}

/* Since the last call. */
static bool has_dropped(int fd) {
    struct tpacket_stats stats = {0};
    socklen_t size = sizeof stats;

    return getsockopt(fd, SOL_PACKET, PACKET_STATISTICS, &stats, &size) != 0 || stats.tp_drops > 0;
}

/* Frames that were not seen may have carried data. */
static bool read_tap(struct tap *tap, const struct vk_probed_ports *probed) {
    struct vk_frames frames = {.mac = tap->mac, .probed = *probed, .is_host = is_host};
    bool has_data = has_dropped(tap->fd);
    uint8_t bytes[VK_FRAME_HEADER_BYTES];

    for (int i = 0; i < FRAMES_PER_POLL_MAX; i++) {
        ssize_t count = recv(tap->fd, bytes, sizeof bytes, 0);

        if (count < 0 && errno == EAGAIN)
            return has_data;
        if (count < 0) {
            /* The tap went down, and another may have its name by now. */
            cc_fd_close(tap->fd);
            tap->fd = -1;
            break;
        }
        has_data = has_data || vk_frame_carries_data(&frames, bytes, (size_t)count);
    }
    return true;
}

static bool has_same_taps(const struct vk_vm *a, const struct vk_vm *b) {
    bool is_same = a->pid == b->pid && a->nic_count == b->nic_count;

    for (size_t i = 0; is_same && i < a->nic_count; i++)
        is_same = cc_text_equal(a->nics[i].tap, b->nics[i].tap) && cc_text_equal(a->nics[i].mac, b->nics[i].mac);
    return is_same;
}

CC_NO_YIELD static void release_watch(struct vk_traffic_watch *watch) {
    for (size_t i = 0; i < watch->vm->nic_count; i++)
        cc_fd_close(watch->taps[i].fd);
    vk_vm_unref(watch->vm);
    free(watch);
}

static struct vk_traffic_watch *new_watch(const struct vk_vm *vm) {
    struct vk_traffic_watch *watch = cc_xcalloc(1, sizeof *watch + vm->nic_count * sizeof(struct tap));

    watch->vm = vk_vm_ref(vm);
    for (size_t i = 0; i < vm->nic_count; i++)
        watch->taps[i].fd = -1;
    return watch;
}

CC_NO_YIELD static bool poll_watch(struct vk_traffic_watch **watch, const struct vk_vm *vm,
                                   const struct vk_probed_ports *probed) {
    bool has_data = false;

    if (*watch && !has_same_taps((*watch)->vm, vm))
        release_watch(cc_take(*watch));
    if (!*watch)
        *watch = new_watch(vm);
    for (size_t i = 0; i < vm->nic_count; i++) {
        struct tap *tap = &(*watch)->taps[i];

        has_data |= tap->fd < 0 ? open_tap(tap, vm, &vm->nics[i]) : read_tap(tap, probed);
    }
    return has_data;
}

const struct vk_traffic_ops vk_tap_traffic = {.poll = poll_watch, .unwatch = release_watch};
