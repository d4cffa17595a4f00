/* The guest: a process in a network namespace of its own. Its memory is the file `memory-ranges` of the VM's directory,
 * mapped shared; the first eight bytes are a counter that it raises fifty times a second, the next eight a number drawn
 * at its boot, so that a guest that was booted anew is told from one that goes on. Port 22 sends an SSH banner, port
 * 8080 answers HTTP with the counter, and /state with counter and boot id. */
#include "sim.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"

#define SEND_MS 2

void guest_dir(char path[PATH_BYTES], const json_t *vm) {
    const char *hypervisor = cc_json_text(vm, "hypervisor");
    const char *folder = cc_text_equal(hypervisor, "firecracker") ? "firecracker"
                         : cc_text_equal(hypervisor, "qemu")      ? "qemu"
                                                                  : "cloudhypervisor";
    path_of(path, "%s/%s/%s", run_dir(), folder, cc_json_text(vm, "id"));
}

bool guest_is_paused(const json_t *vm) {
    char path[64];
    struct cc_buf stat cc_cleanup(cc_buf_done);
    snprintf(path, sizeof path, "/proc/%lld/stat", (long long)cc_json_int(vm, "pid", 0));
    cc_buf_init(&stat, 4096);
    const char *at = cc_file_read(path, &stat, NULL) == 0 ? strrchr(stat.data, ')') : NULL;
    return at && (at[2] == 'T' || at[2] == 't');
}

void guest_pause(const json_t *vm) {
    kill((pid_t)cc_json_int(vm, "pid", 0), SIGSTOP);
    /* SIGSTOP takes effect asynchronously: wait until the kernel shows it, so that the copy is of one moment. */
    while (!guest_is_paused(vm) && guest_is_alive(vm))
        usleep(1000);
}

uint64_t guest_memory_word(const json_t *vm, size_t index) {
    char path[PATH_BYTES];
    guest_dir(path, vm);
    strncat(path, "/memory-ranges", sizeof path - strlen(path) - 1);
    uint64_t word = 0;
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || pread(fd, &word, sizeof word, (off_t)(index * sizeof word)) != sizeof word)
        die("memory of %s: %s", cc_json_text(vm, "id"), strerror(errno));
    close(fd);
    return word;
}

static void write_file(const char *directory, const char *name, const void *bytes, size_t count, off_t size) {
    char path[PATH_BYTES];
    path_of(path, "%s/%s", directory, name);
    int fd = open(path, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    if (fd < 0 || write(fd, bytes, count) != (ssize_t)count || (size && ftruncate(fd, size)))
        die("write %s: %s", path, strerror(errno));
    close(fd);
}

static void make_memory(const char *directory, uint64_t counter) {
    int64_t mib = 4;
    if (!cc_parse_int64(env_or("COCOON_SIM_MEMORY_MIB", "4"), 1, 65536, &mib))
        die("COCOON_SIM_MEMORY_MIB: must be 1-65536");
    /* A quarter of the memory holds bytes that do not repeat, the rest was never touched (a hole). */
    size_t used = (size_t)mib * 1024 * 1024 / 4;
    uint64_t *memory = cc_xmalloc(used);
    uint64_t mix = counter * 0x9E3779B97F4A7C15u + 1;
    for (size_t i = 0; i < used / sizeof *memory; i++) {
        mix ^= mix << 13;
        mix ^= mix >> 7;
        mix ^= mix << 17;
        memory[i] = mix;
    }
    memory[0] = counter;
    if (getrandom(&memory[1], sizeof memory[1], 0) != sizeof memory[1])
        die("no randomness: %s", strerror(errno));
    write_file(directory, "memory-ranges", memory, used, (off_t)mib * 1024 * 1024);
    free(memory);
}

bool guest_is_idle_wanted(void) {
    return cc_text_equal(env_or("COCOON_SIM_GUEST", ""), "idle");
}

void guest_write_devices(const json_t *vm) {
    char directory[PATH_BYTES];
    json_t *nics = json_object_get(vm, "network_configs");
    json_t *devices cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:i},s:{s:b},s:O}", "cpus", "boot_vcpus", 2, "memory", "shared", false, "net", nics);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(devices);
    guest_dir(directory, vm);
    write_file(directory, "config.json", text, strlen(text), 0);
}

void guest_make_files(const json_t *vm, uint64_t counter) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    make_dirs(directory);
    if (guest_is_idle_wanted())
        return;
    make_memory(directory, counter);
    guest_sender_boot(vm);
    guest_write_devices(vm);
    console_make_nets(vm);
    static const char state[] = "{\"snapshots\":{}}";
    write_file(directory, "state.json", state, sizeof state - 1, 0);
    static const char sidecar[] = "{\"storage\":[{\"path\":\"cow.raw\",\"role\":\"cow\"}]}";
    write_file(directory, "cocoon.json", sidecar, sizeof sidecar - 1, 0);
    static const char disk[] = "cocoon-sim disk";
    write_file(directory, "cow.raw", disk, sizeof disk - 1, 8 * 1024 * 1024);
}

static int listen_on(int port) {
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    int one = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    if (fd < 0 || bind(fd, (struct sockaddr *)&address, sizeof address) || listen(fd, 512))
        die("guest port %d: %s", port, strerror(errno));
    return fd;
}

static void answer(int listener, bool http, const volatile uint64_t *memory) {
    int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);
    if (fd < 0)
        return;
    char request[1024] = "", boot_id[32] = "";
    struct timeval limit = {1, 0};
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
    if (!http)
        dprintf(fd, "SSH-2.0-cocoon-sim\r\n");
    else if (read(fd, request, sizeof request - 1) >= 0) {
        if (cc_text_starts_with(request, "GET /state "))
            snprintf(boot_id, sizeof boot_id, " %016llx", (unsigned long long)memory[1]);
        dprintf(fd, "HTTP/1.0 200 OK\r\nConnection: close\r\n\r\n%llu%s\n", (unsigned long long)memory[0], boot_id);
    }
    close(fd);
}

static int64_t now_ms(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

int guest_main(const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/memory-ranges", directory);
    int fd = open(path, O_RDWR | O_CLOEXEC);
    struct stat status;
    if (fd < 0 || fstat(fd, &status))
        die("%s: %s", path, strerror(errno));
    volatile uint64_t *memory = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (memory == MAP_FAILED)
        die("map %s: %s", path, strerror(errno));
    signal(SIGPIPE, SIG_IGN);
    guest_sender_send(memory);
    console_start(directory, memory);
    struct pollfd sockets[] = {{.fd = listen_on(22), .events = POLLIN}, {.fd = listen_on(8080), .events = POLLIN}};
    int64_t tick_ms = 0;
    if (!cc_parse_int64(env_or("COCOON_SIM_TICK_MS", "20"), 1, 60000, &tick_ms))
        die("COCOON_SIM_TICK_MS: must be 1-60000");
    for (int64_t next = now_ms() + tick_ms;;) {
        int64_t left = next - now_ms();
        if (guest_sender_send(memory) && left > SEND_MS)
            left = SEND_MS;
        if (left <= 0) {
            memory[0]++;
            next = now_ms() + tick_ms;
        } else if (poll(sockets, CC_ARRAY_LENGTH(sockets), (int)left) > 0) {
            for (size_t i = 0; i < CC_ARRAY_LENGTH(sockets); i++)
                if (sockets[i].revents)
                    answer(sockets[i].fd, i == 1, memory);
        }
    }
}

/* The child: own session and network namespace, no descriptor of ours, waits until its network is attached. */
CC_NORETURN static void become_guest(const char *directory, int ready, int go) {
    setsid();
    if (unshare(CLONE_NEWNET))
        _exit(71);
    char byte = 1;
    if (write(ready, &byte, 1) != 1 || read(go, &byte, 1) != 1)
        _exit(72);
    int null = open("/dev/null", O_RDWR);
    char path[PATH_BYTES];
    path_of(path, "%s/console.log", directory);
    int log = open(path, O_WRONLY | O_CREAT | O_APPEND, 0640);
    dup2(null, 0);
    dup2(log, 1);
    dup2(log, 2);
    for (int fd = 3; fd < 256; fd++)
        close(fd);
    execl("/proc/self/exe", "cocoon-sim", "guest", directory, (char *)NULL);
    _exit(73);
}

/* Process of its own, waiting in its network namespace until its network is attached. */
static pid_t start_process(const json_t *vm) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    console_prepare(vm);
    guest_shell_restore(vm);
    int ready[2], go[2];
    if (pipe2(ready, O_CLOEXEC) || pipe2(go, O_CLOEXEC))
        die("pipe: %s", strerror(errno));
    pid_t pid = fork();
    if (pid < 0)
        die("fork: %s", strerror(errno));
    if (pid == 0)
        become_guest(directory, ready[1], go[0]);
    close(ready[1]);
    close(go[0]);
    char byte = 0;
    if (read(ready[0], &byte, 1) != 1) {
        int status = 0;
        waitpid(pid, &status, 0);
        die("launch: the guest process ended with status %d (a network namespace needs CAP_SYS_ADMIN)", status);
    }
    network_attach(vm, pid);
    if (write(go[1], &byte, 1) != 1)
        die("launch: %s", strerror(errno));
    close(ready[0]);
    close(go[1]);
    while (!console_path(directory, vm) && start_ticks(pid))
        usleep(1000);
    return pid;
}

/* A pid and a lease, no more: whoever asks for such guests lets the host answer on their addresses. */
static pid_t start_idle(const json_t *vm) {
    const json_t *nic = json_array_get(json_object_get(vm, "network_configs"), 0);
    if (nic)
        free(lease_grant(cc_json_text(nic, "mac")));
    pid_t pid = fork();
    if (pid < 0)
        die("fork: %s", strerror(errno));
    if (pid > 0)
        return pid;
    setsid();
    for (int fd = 0; fd < 256; fd++)
        close(fd);
    for (;;)
        pause();
}

void guest_plug_nic(const json_t *vm) {
    if (!guest_is_idle_wanted())
        network_attach(vm, (pid_t)cc_json_int(vm, "pid", 0));
}

pid_t guest_start(json_t *vm) {
    pid_t pid = guest_is_idle_wanted() ? start_idle(vm) : start_process(vm);
    vm_set_process(vm, pid);
    return pid;
}
