/* The guest's console, as the hypervisor serves it: for a Cloud Hypervisor guest of an OCI image a PTY, whose path is
 * in the file console.pty of the VM's folder, and for every other guest console.sock there. Whoever connects is greeted
 * and gets each line that it types back; `counter` shows the guest's memory, `exit` hangs up. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <termios.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define LINE_BYTES 1024
#define STEP_US 10000

struct console {
    int listener, folder;
    const volatile uint64_t *counter;
};
struct client {
    int fd, folder;
    const volatile uint64_t *counter;
};

static bool say(int fd, const char *format, ...) CC_PRINTF(2, 3);
static bool say(int fd, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    char *text cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    size_t count = strlen(text);
    return write(fd, text, count) == (ssize_t)count;
}

/* --- the SAC of a Windows guest ------------------------------------------------------------------------------------
 */

#define NETS_FILE "sac.nets"
#define NETS_MAX NICS_MAX
#define FIRST_NET 3

struct nets {
    size_t count;
    char ips[NETS_MAX][64];
};

static bool read_nets(int folder, struct nets *ret) {
    *ret = (struct nets){0};
    int fd = openat(folder, NETS_FILE, O_RDONLY | O_CLOEXEC);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    if (!file)
        return false;
    char line[LINE_BYTES];
    while (ret->count < NETS_MAX && fgets(line, sizeof line, file)) {
        const char *ip = strchr(line, ' ');
        line[strcspn(line, "\n")] = '\0';
        snprintf(ret->ips[ret->count++], sizeof ret->ips[0], "%s", ip ? ip + 1 : "");
    }
    fclose(file);
    return true;
}

static void write_nets(int folder, const struct nets *nets) {
    int fd = openat(folder, NETS_FILE, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "w");
    if (!file)
        return;
    for (size_t i = 0; i < nets->count; i++)
        fprintf(file, "%zu %s\n", FIRST_NET + i, nets->ips[i]);
    fclose(file);
}

void console_make_nets(const json_t *vm) {
    char directory[PATH_BYTES];
    if (!cc_json_bool(cc_json_member(vm, "config"), "windows"))
        return;
    struct nets nets = {.count = json_array_size(json_object_get(vm, "network_configs"))};
    guest_dir(directory, vm);
    int folder = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    for (size_t i = 0; i < nets.count; i++)
        snprintf(nets.ips[i], sizeof nets.ips[0], "169.254.0.%zu", i + 1);
    write_nets(folder, &nets);
    close(folder);
}

static bool answer_sac(const struct client *client, struct nets *nets, const char *line) {
    int64_t number;
    if (cc_text_starts_with(line, "i ")) {
        char *copy cc_cleanup(cc_free_p) = cc_xstrdup(line + 2);
        char *rest = copy;
        const char *net = strsep(&rest, " "), *ip = rest ? strsep(&rest, " ") : NULL;
        if (ip && cc_parse_int64(net, FIRST_NET, FIRST_NET + (int64_t)nets->count - 1, &number)) {
            char directory[PATH_BYTES];
            path_of(directory, "/proc/self/fd/%d", client->folder);
            snprintf(nets->ips[number - FIRST_NET], sizeof nets->ips[0], "%s", ip);
            if (number == FIRST_NET && network_set_address(0, ip))
                guest_address_store(directory, ip);
        }
        write_nets(client->folder, nets);
    }
    for (size_t i = 0; cc_text_equal(line, "i") && i < nets->count; i++)
        if (!say(client->fd, "Net: %zu, Ip=%s  Subnet=255.255.0.0  Gateway=0.0.0.0\r\nNet: %zu, Ip=fe80::%zu\r\n",
                 FIRST_NET + i, nets->ips[i], FIRST_NET + i, i + 1))
            return false;
    return say(client->fd, "SAC>");
}

static bool answer(const struct client *client, const char *line) {
    struct nets nets;
    bool is_windows = read_nets(client->folder, &nets);
    if (is_windows && (*line == '\0' || cc_text_equal(line, "i") || cc_text_starts_with(line, "i ")))
        return answer_sac(client, &nets, line);
    if (*line == '\0')
        return true;
    if (cc_text_equal(line, "exit"))
        return false;
    if (cc_text_equal(line, "counter"))
        return say(client->fd, "%llu\r\n", (unsigned long long)*client->counter);
    return say(client->fd, "console: %s\r\n", line);
}

/* True when the console hangs up, false when the client has. */
static bool converse(const struct client *client) {
    char line[LINE_BYTES];
    size_t length = 0;
    char byte;
    bool goes_on = say(client->fd, "cocoon-sim console\r\n");
    while (goes_on && read(client->fd, &byte, 1) == 1) {
        if (byte != '\n' && byte != '\r') {
            line[length < LINE_BYTES - 1 ? length++ : length] = byte;
            continue;
        }
        line[length] = '\0';
        goes_on = answer(client, line);
        length = 0;
    }
    return !goes_on;
}

static void *serve(void *arg) {
    struct client *client = arg;
    converse(client);
    close(client->fd);
    free(client);
    return NULL;
}

static void welcome(int fd, const struct console *console) {
    struct client *client = CC_NEW(struct client);
    *client = (struct client){fd, console->folder, console->counter};
    pthread_t thread;
    if (pthread_create(&thread, NULL, serve, client) == 0) {
        pthread_detach(thread);
    } else {
        close(fd);
        free(client);
    }
}

static void *accept_all(void *arg) {
    const struct console *console = arg;
    int fd;
    while ((fd = accept4(console->listener, NULL, NULL, SOCK_CLOEXEC)) >= 0 || errno == ECONNABORTED)
        if (fd >= 0)
            welcome(fd, console);
    return NULL;
}

/* Returns the master of a new raw PTY that nobody has open, and publishes its path. */
static int open_pty(int folder) {
    struct termios mode;
    int master = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    int slave = master < 0 || unlockpt(master) ? -1 : open(ptsname(master), O_RDWR | O_NOCTTY | O_CLOEXEC);
    int file = openat(folder, PTY_FILE ".new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640);
    if (slave < 0 || file < 0 || tcgetattr(slave, &mode))
        die("console: %s", strerror(errno));
    cfmakeraw(&mode);
    if (tcsetattr(slave, TCSANOW, &mode) || close(slave) || dprintf(file, "%s", ptsname(master)) < 0 || close(file) ||
        renameat(folder, PTY_FILE ".new", folder, PTY_FILE))
        die("console: %s", strerror(errno));
    return master;
}

/* Closing the master discards what the client has not read yet. */
static void close_pty(int master) {
    int slave = open(ptsname(master), O_RDONLY | O_NOCTTY | O_CLOEXEC);
    for (int step = 0; step < 1000 && poll(&(struct pollfd){.fd = slave, .events = POLLIN}, 1, 0) > 0; step++)
        usleep(STEP_US);
    close(slave);
    close(master);
}

static void *serve_pty(void *arg) {
    struct client *client = arg;
    for (;;) {
        struct pollfd master = {.fd = client->fd, .events = POLLIN};
        if (poll(&master, 1, 0) > 0 && (master.revents & POLLHUP))
            usleep(5 * STEP_US); /* nobody has it open */
        else if (converse(client)) {
            client->fd = open_pty(client->folder);
            close_pty(master.fd);
        }
    }
    return NULL;
}

static void start_pty(int folder, const volatile uint64_t *counter) {
    struct client *client = CC_NEW(struct client);
    pthread_t thread;
    hypervisor_api_start(folder);
    *client = (struct client){open_pty(folder), folder, counter};
    if (pthread_create(&thread, NULL, serve_pty, client))
        die("console: no thread");
    pthread_detach(thread);
}

static void file_of(char path[PATH_BYTES], const json_t *vm, const char *name) {
    char directory[PATH_BYTES];
    guest_dir(directory, vm);
    path_of(path, "%s/%s", directory, name);
}

void console_prepare(const json_t *vm) {
    char path[PATH_BYTES];
    file_of(path, vm, "console.sock");
    unlink(path);
    file_of(path, vm, PTY_FILE);
    if (cc_text_equal(cc_json_text(vm, "hypervisor"), "cloud-hypervisor") &&
        cc_text_equal(cc_json_text(cc_json_member(vm, "config"), "image_type"), "oci"))
        close(open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0640));
}

bool console_path(char path[PATH_BYTES], const json_t *vm) {
    file_of(path, vm, "console.sock");
    if (access(path, F_OK) == 0)
        return true;
    file_of(path, vm, PTY_FILE);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t length = fd < 0 ? 0 : read(fd, path, PATH_BYTES - 1);
    if (fd >= 0)
        close(fd);
    path[length > 0 ? length : 0] = '\0';
    return length > 0;
}

void console_start(const char *directory, const volatile uint64_t *counter) {
    /* The folder's path may be longer than the address of a socket. */
    int folder = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (faccessat(folder, PTY_FILE, F_OK, 0) == 0)
        return start_pty(folder, counter);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/console.sock", folder);
    unlink(address.sun_path);
    struct console *console = CC_NEW(struct console);
    console->counter = counter;
    console->folder = folder;
    console->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    pthread_t thread;
    if (folder < 0 || console->listener < 0 || bind(console->listener, (struct sockaddr *)&address, sizeof address) ||
        listen(console->listener, 16) || pthread_create(&thread, NULL, accept_all, console))
        die("console of %s: %s", directory, strerror(errno));
    pthread_detach(thread);
}
