/* A real guest: a machine of its own under QEMU's software emulation, with the kernel and the program that
 * hack/qemu-guest builds. Its network card is a tap on the host's bridge, its first serial port the console
 * (console.sock, console.log), its second one the agent behind `vm exec` (guest-init/init.c has the protocol), and its
 * RAM the file `memory-ranges` of the VM's folder, mapped shared: a snapshot copies it, flat as a hypervisor writes it.
 * The rest of the machine is saved by QEMU's migration, into `device-state`. The tap goes with the process that holds
 * it. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"

#define RAM_BYTES (128 << 20)
#define TAP_FD 3
#define STEP_US 10000
#define LAUNCH_STEPS 6000 /* a minute: a machine that emulates several others at once is slow */
#define REQUEST_BYTES 900
#define ANSWER_BYTES QEMU_RESPONSE_BYTES

bool qemu_is_wanted(const json_t *vm) {
    return cc_text_equal(env_or("COCOON_SIM_GUEST", ""), "qemu") &&
           cc_text_equal(cc_json_text(vm, "hypervisor"), "cloud-hypervisor") &&
           !cc_json_bool(cc_json_member(vm, "config"), "windows");
}

bool qemu_is(const json_t *vm) {
    return cc_json_bool(cc_json_member(vm, "sim"), "qemu");
}

/* Static storage. */
static const char *folder_of(const json_t *vm) {
    static char directory[PATH_BYTES];
    guest_dir(directory, vm);
    return directory;
}

static void file_path(char path[PATH_BYTES], const json_t *vm, const char *name) {
    path_of(path, "%s/%s", folder_of(vm), name);
}

/* -1 when there is no such file. */
static off_t file_bytes(const json_t *vm, const char *name) {
    char path[PATH_BYTES];
    struct stat status;
    file_path(path, vm, name);
    return stat(path, &status) ? -1 : status.st_size;
}

static void remove_vm_file(const json_t *vm, const char *name) {
    char path[PATH_BYTES];
    file_path(path, vm, name);
    unlink(path);
}

void qemu_forget_memory(const json_t *vm) {
    remove_vm_file(vm, MEMORY_FILE);
    remove_vm_file(vm, DEVICES_FILE);
}

/* Makes the RAM of a new guest, and fills the holes that an import may have left in that of a restored one: a
 * hypervisor's memory file is dense, and a copy keeps holes. fallocate() would not do, its blocks count as holes. */
static void make_memory_dense(const json_t *vm) {
    static const char zeros[1 << 16];
    char path[PATH_BYTES];
    file_path(path, vm, MEMORY_FILE);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    if (fd < 0 || ftruncate(fd, RAM_BYTES))
        die("launch: %s: %s", path, strerror(errno));
    for (off_t at = lseek(fd, 0, SEEK_HOLE); at >= 0 && at < RAM_BYTES; at = lseek(fd, at, SEEK_HOLE)) {
        off_t data = lseek(fd, at, SEEK_DATA);
        for (off_t end = data < 0 ? RAM_BYTES : data; at < end;) {
            ssize_t written = pwrite(fd, zeros, end - at < (off_t)sizeof zeros ? (size_t)(end - at) : sizeof zeros, at);
            if (written <= 0)
                die("launch: %s: %s", path, strerror(errno));
            at += written;
        }
    }
    close(fd);
}

/* --- sockets of a machine -------------------------------------------------------------------------------------------
 */

/* Exit status of a command in the guest, -1 when the agent does not answer; text gets its output. */
static int agent_call(const json_t *vm, const char *command, char text[ANSWER_BYTES]) {
    int fd = socket_connect(folder_of(vm), "agent.sock"), status = -1;
    char *token cc_cleanup(cc_free_p) = new_id(); /* a caller that was killed may have left its answer behind */
    char *request cc_cleanup(cc_free_p) = cc_xasprintf("\n%s %s\n", token, command);
    char *line cc_cleanup(cc_free_p) = cc_xmalloc(ANSWER_BYTES);
    if (fd >= 0 && send(fd, request, strlen(request), MSG_NOSIGNAL) == (ssize_t)strlen(request)) {
        while (status < 0 && read_line(fd, line, ANSWER_BYTES)) {
            char *rest = line;
            int64_t number;
            if (!cc_text_equal(strsep(&rest, " "), token) || !rest)
                continue;
            const char *word = strsep(&rest, " ");
            if (cc_parse_int64(word, 0, 255, &number))
                status = (int)number;
            snprintf(text, ANSWER_BYTES, "%s", cc_text_or(rest, ""));
        }
    }
    close(fd);
    return status;
}

/* --- start ----------------------------------------------------------------------------------------------------------
 */

CC_NORETURN static void become_machine(const json_t *vm, int tap, const char *ip, bool is_restored) {
    char directory[PATH_BYTES], kernel[PATH_BYTES], initramfs[PATH_BYTES];
    const json_t *nic = json_array_get(json_object_get(vm, "network_configs"), 0);
    const char *assets = env_or("COCOON_SIM_QEMU_GUEST", "");
    const char *mac = cc_text_or(cc_json_text(nic, "mac"), "02:c0:00:00:00:01");
    guest_dir(directory, vm);
    path_of(kernel, "%s/vmlinuz", assets);
    path_of(initramfs, "%s/initramfs", assets);
    char *gateway = network_gateway();
    char *line = ip ? cc_xasprintf("console=ttyS0 quiet panic=-1 guest_mac=%s guest_address=%s guest_gateway=%s", mac,
                                   ip, gateway)
                    : cc_xstrdup("console=ttyS0 quiet panic=-1");
    char *card = cc_xasprintf("virtio-net-pci,netdev=net0,romfile=,mac=%s", mac);
    char *wire = tap >= 0 ? cc_xasprintf("tap,id=net0,fd=%d", TAP_FD) : cc_xstrdup("hubport,id=net0,hubid=0");
    char *size = cc_xasprintf("%dB", RAM_BYTES);
    char *ram = cc_xasprintf("memory-backend-file,id=ram,share=on,mem-path=" MEMORY_FILE ",size=%s", size);
    const char *words[] = {"qemu-system-x86_64",
                           "-nodefaults",
                           "-no-user-config",
                           "-no-reboot",
                           "-display",
                           "none",
                           "-M",
                           "pc,memory-backend=ram",
                           "-accel",
                           "tcg",
                           "-m",
                           size,
                           "-object",
                           ram,
                           "-kernel",
                           kernel,
                           "-initrd",
                           initramfs,
                           "-append",
                           line,
                           "-chardev",
                           "socket,id=console,path=console.sock,server=on,wait=off,logfile=console.log,logappend=on",
                           "-serial",
                           "chardev:console",
                           "-chardev",
                           "socket,id=agent,path=agent.sock,server=on,wait=off",
                           "-serial",
                           "chardev:agent",
                           "-chardev",
                           "socket,id=monitor,path=monitor.sock,server=on,wait=off",
                           "-mon",
                           "chardev=monitor,mode=control",
                           "-netdev",
                           wire,
                           "-device",
                           card,
                           is_restored ? "-incoming" : NULL,
                           "defer",
                           NULL};
    setsid();
    int null = open("/dev/null", O_RDWR);
    if (chdir(directory)) /* the paths above are short ones, as those of sockets must be */
        _exit(71);
    int log = open("qemu.log", O_WRONLY | O_CREAT | O_TRUNC, 0640);
    dup2(null, 0);
    dup2(log, 1);
    dup2(log, 2);
    if (tap >= 0 && tap != TAP_FD)
        dup2(tap, TAP_FD);
    else if (tap >= 0)
        fcntl(tap, F_SETFD, 0);
    for (int fd = tap >= 0 ? TAP_FD + 1 : TAP_FD; fd < 256; fd++)
        close(fd);
    execvp(words[0], (char *const *)words);
    dprintf(2, "%s: %s\n", words[0], strerror(errno));
    _exit(73);
}

CC_NORETURN static void fail_launch(const json_t *vm, pid_t pid, const char *what) {
    char path[PATH_BYTES];
    struct cc_buf log;
    kill(pid, SIGKILL);
    waitpid(pid, NULL, 0);
    guest_dir(path, vm);
    strncat(path, "/qemu.log", sizeof path - strlen(path) - 1);
    cc_buf_init(&log, 65536);
    if (cc_file_read(path, &log, NULL) || log.len == 0)
        die("launch: %s", what);
    die("launch: %s: %s", what, log.data);
}

static bool has_ended(pid_t pid) {
    return waitpid(pid, NULL, WNOHANG) == pid;
}

/* Until QEMU listens; its monitor is free for others afterwards. */
static int wait_monitor(const json_t *vm, pid_t pid) {
    for (int step = 0; step < LAUNCH_STEPS; step++) {
        int fd = monitor_open(folder_of(vm));
        if (fd >= 0)
            return fd;
        if (has_ended(pid))
            break;
        usleep(STEP_US);
    }
    fail_launch(vm, pid, "the machine does not start");
}

bool qemu_set_address(const json_t *vm, const char *ip) {
    const json_t *nic = json_array_get(json_object_get(vm, "network_configs"), 0);
    char *gateway cc_cleanup(cc_free_p) = network_gateway();
    char *command cc_cleanup(cc_free_p) = cc_xasprintf("network %s %s %s", cc_json_text(nic, "mac"), ip, gateway);
    char *text cc_cleanup(cc_free_p) = cc_xmalloc(ANSWER_BYTES);
    return agent_call(vm, command, text) == 0;
}

/* The real CLI replaces the NIC of a clone, and the guest then asks by DHCP. This guest can do neither, so it is told
 * its MAC and the address of guest_address(), and is off the bridge until then. */
static void settle_restored(const json_t *vm, pid_t pid, int monitor, const char *ip) {
    int devices cc_cleanup(cc_fd_close_p) = open_file(folder_of(vm), DEVICES_FILE, O_RDONLY);
    if (!monitor_load_devices(monitor, devices) || !monitor_resume(monitor))
        fail_launch(vm, pid, "the memory cannot be restored");
    remove_vm_file(vm, DEVICES_FILE);
    if (ip && !qemu_set_address(vm, ip))
        fail_launch(vm, pid, "the guest does not take its address");
}

pid_t qemu_start(const json_t *vm) {
    const json_t *nic = json_array_get(json_object_get(vm, "network_configs"), 0);
    off_t memory = file_bytes(vm, MEMORY_FILE), devices = file_bytes(vm, DEVICES_FILE);
    bool is_restored = memory >= 0 || devices >= 0;
    /* QEMU takes whatever it finds in the file for the RAM, and half a snapshot must not pass for a cold boot. */
    if (is_restored && memory != RAM_BYTES)
        die("launch: the memory cannot be restored: " MEMORY_FILE " is not a file of %d bytes", RAM_BYTES);
    if (is_restored && devices <= 0)
        die("launch: the memory cannot be restored: " DEVICES_FILE " is missing or empty");
    make_memory_dense(vm);
    char *ip cc_cleanup(cc_free_p) = guest_address(vm);
    int tap = nic ? tap_open(nic, 0) : -1;
    pid_t pid = fork();
    if (pid < 0)
        die("fork: %s", strerror(errno));
    if (pid == 0)
        become_machine(vm, tap, ip, is_restored);
    int monitor = wait_monitor(vm, pid);
    if (is_restored)
        settle_restored(vm, pid, monitor, ip);
    close(monitor);
    if (nic) {
        network_tap_join(nic, ip);
        close(tap);
    }
    return pid;
}

/* --- what is done with a running one
 * ----------------------------------------------------------------------------------
 */

void qemu_capture(const json_t *vm) {
    int devices cc_cleanup(cc_fd_close_p) = open_file(folder_of(vm), DEVICES_FILE, O_WRONLY | O_CREAT | O_TRUNC);
    int monitor = monitor_open(folder_of(vm));
    bool is_written = monitor >= 0 && monitor_pause(monitor) && monitor_save_devices(monitor, devices);
    cc_fd_close(monitor);
    if (!is_written)
        die("save: vm %s: %s", cc_json_text(vm, "id"), monitor_error());
}

bool qemu_resume(const json_t *vm) {
    int monitor cc_cleanup(cc_fd_close_p) = monitor_open(folder_of(vm));
    remove_vm_file(vm, DEVICES_FILE);
    return monitor >= 0 && monitor_resume(monitor);
}

int qemu_command(const json_t *vm, int count, char **words) {
    struct cc_buf command cc_cleanup(cc_buf_done);
    char *text cc_cleanup(cc_free_p) = cc_xmalloc(ANSWER_BYTES);
    cc_buf_init(&command, REQUEST_BYTES);
    for (int i = 0; i < count; i++)
        cc_buf_printf(&command, "%s%s", i ? " " : "", cc_text_or(words[i], ""));
    if (command.len == 0 || command.overflown || strpbrk(command.data, "\r\n"))
        die("exec: the guest's agent takes one line of at most %d bytes", REQUEST_BYTES);
    int status = qemu_request(vm, command.data, text);
    if (*text)
        fprintf(status ? stderr : stdout, "%s\n", text);
    return status;
}

int qemu_request(const json_t *vm, const char *command, char text[ANSWER_BYTES]) {
    int status = agent_call(vm, command, text);
    if (status < 0)
        die("exec: the agent of vm %s does not answer", cc_json_text(vm, "id"));
    return status;
}
