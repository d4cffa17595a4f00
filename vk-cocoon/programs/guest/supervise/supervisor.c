#include "supervise/supervisor.h"

#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "process/cgroup.h"
#include "process/leader.h"
#include "process/spawn.h"
#include "process/variables.h"
#include "supervise/exec_watch.h"
#include "supervise/log.h"
#include "supervise/order.h"
#include "supervise/promote.h"
#include "system/io.h"

#define CGROUP "main"
#define INIT_PATH "/.cocoon/init"
#define FIRST_DELAY_MS 1000
#define LONGEST_DELAY_MS 60000
#define STABLE_MS 60000

struct supervisor {
    const struct cg_guest *guest;
    struct cg_order order;
    struct cg_status status; /* of an earlier order while its program is being stopped */
    struct cg_child child, watcher;
    pid_t group; /* of the process that was started; it is not the child once an init system has replaced that */
    int log;
    int64_t started_ms, delay_ms;
    int64_t due_ms; /* with a child, when to kill it; otherwise, when to start one */
};

static void publish(struct supervisor *supervisor, enum cg_command_state state) {
    supervisor->status.state = state;
    if (!cg_status_save(supervisor->guest, &supervisor->status))
        cg_fail("record the command's status");
}

static void keep_output(struct supervisor *supervisor) {
    char chunk[64 << 10]; /* all that a pipe holds */
    ssize_t bytes = read(supervisor->guest->output[0], chunk, sizeof chunk);

    if (bytes > 0)
        cg_log_append(supervisor->log, chunk, (size_t)bytes);
}

static void watch_command(void *context, pid_t pid) {
    struct supervisor *supervisor = context;

    supervisor->group = pid;
    cg_leader_save(supervisor->guest, (struct cg_leader){.pid = pid});
    cg_exec_watch_start(supervisor->guest, pid, &supervisor->watcher);
}

/* Blocks unless the watcher or the command has exited. */
static void reap_watcher(struct supervisor *supervisor) {
    if (supervisor->watcher.fd < 0)
        return;
    kill(supervisor->watcher.pid, SIGCONT);
    cg_child_wait(&supervisor->watcher);
}

/* A watcher that was killed may have left an init system that it did not record. */
static void forget_leader(struct supervisor *supervisor) {
    reap_watcher(supervisor);
    cg_leader_save(supervisor->guest, (struct cg_leader){0});
    cg_cgroup_kill(supervisor->guest, CG_INIT_CGROUP);
}

static int sleep_forever(char *const *argv) {
    (void)argv;
    while (pause() < 0)
        continue;
    return 0;
}

/* `sleep infinity` is the command of a guest that is to run no program of its image, as for a build. If the image has
 * an init system at INIT_PATH, that runs instead. Otherwise the command works even in an image without sleep. */
static void adapt_idle_command(struct cg_spawn *spawn) {
    static char *init[] = {INIT_PATH, NULL};

    if (!cg_equal(spawn->argv[0], "sleep") || !spawn->argv[1] || !cg_equal(spawn->argv[1], "infinity"))
        return;
    if (access(INIT_PATH, X_OK) == 0) {
        spawn->argv = init;
        spawn->user = "0";
    } else {
        spawn->substitute = sleep_forever;
    }
}

static void start(struct supervisor *supervisor) {
    char **words = supervisor->order.words.items;
    struct cg_spawn spawn = {
        .argv = words + 1,
        .directory = words[0][0] ? words[0] : NULL,
        .cgroup = CGROUP,
        .on_fork = watch_command,
        .context = supervisor,
        .streams = {supervisor->guest->null, supervisor->guest->output[1], supervisor->guest->output[1]}};
    enum cg_command_state state = CG_COMMAND_RUNNING;
    struct cg_spawn_error error;

    adapt_idle_command(&spawn);
    if (supervisor->order.head.needs_variables && !cg_variables_exist(supervisor->guest)) {
        state = CG_COMMAND_NO_VARIABLES;
    } else if (!cg_spawn(supervisor->guest, &spawn, &supervisor->child, &error)) {
        forget_leader(supervisor);
        state = error.is_directory ? CG_COMMAND_NO_DIRECTORY : CG_COMMAND_NO_PROGRAM;
        if (state != supervisor->status.state)
            cg_log_append(supervisor->log, error.message, strlen(error.message));
    }
    supervisor->started_ms = cg_now_ms();
    supervisor->due_ms = state == CG_COMMAND_RUNNING ? CG_NEVER : supervisor->started_ms + FIRST_DELAY_MS;
    publish(supervisor, state);
}

static bool is_outdated(const struct supervisor *supervisor) {
    return supervisor->status.number != supervisor->order.head.number;
}

static bool adopt_init(struct supervisor *supervisor) {
    struct cg_leader leader = cg_leader_load(supervisor->guest);

    if (!leader.is_init || leader.pid == supervisor->child.pid || !cg_child_adopt(leader.pid, &supervisor->child))
        return false;
    /* A stop signal that went to the replaced process is sent again. */
    supervisor->due_ms = CG_NEVER;
    return true;
}

static void handle_exit(struct supervisor *supervisor) {
    int64_t now_ms = cg_now_ms();

    reap_watcher(supervisor);
    supervisor->status.exit_code = cg_child_wait(&supervisor->child);
    if (adopt_init(supervisor))
        return;
    forget_leader(supervisor);
    supervisor->status.is_finished = supervisor->status.exit_code == 0 && !supervisor->order.head.has_words;
    keep_output(supervisor);
    if (is_outdated(supervisor))
        return;
    if (!supervisor->status.is_finished)
        kill(-supervisor->group, SIGKILL);
    if (now_ms - supervisor->started_ms >= STABLE_MS)
        supervisor->delay_ms = FIRST_DELAY_MS;
    supervisor->due_ms = supervisor->status.is_finished ? CG_NEVER : now_ms + supervisor->delay_ms;
    supervisor->delay_ms = MIN(2 * supervisor->delay_ms, LONGEST_DELAY_MS);
    publish(supervisor, supervisor->status.is_finished ? CG_COMMAND_RUNNING : CG_COMMAND_EXITED);
}

/* Nothing of an earlier command, or of a supervisor that was killed, may run beside the new one. */
static void begin_order(struct supervisor *supervisor) {
    bool is_empty = supervisor->order.words.count < 2;

    forget_leader(supervisor);
    cg_cgroup_kill(supervisor->guest, CGROUP);
    keep_output(supervisor);
    cg_close(&supervisor->log);
    if (is_outdated(supervisor))
        cg_log_remove(supervisor->guest, supervisor->status.number);
    supervisor->status = (struct cg_status){.number = supervisor->order.head.number, .is_finished = is_empty};
    if (!is_empty)
        supervisor->log = cg_log_open(supervisor->guest, supervisor->status.number);
    supervisor->delay_ms = FIRST_DELAY_MS;
    supervisor->due_ms = is_empty ? CG_NEVER : 0;
    publish(supervisor, is_empty ? CG_COMMAND_RUNNING : CG_COMMAND_STARTING);
}

static void load_order(struct supervisor *supervisor) {
    eventfd_read(supervisor->guest->wake_supervisor, &(eventfd_t){0});
    struct cg_order order = cg_order_load(supervisor->guest);

    /* An order that cannot be read is no reason to stop the program. */
    if (order.head.number == 0)
        return;
    cg_words_done(&supervisor->order.words);
    supervisor->order = order;
}

static void act(struct supervisor *supervisor) {
    if (supervisor->child.fd < 0) {
        if (is_outdated(supervisor))
            begin_order(supervisor);
        if (supervisor->order.words.items && supervisor->due_ms <= cg_now_ms())
            start(supervisor);
    } else if (is_outdated(supervisor) && (supervisor->due_ms == CG_NEVER || supervisor->due_ms <= cg_now_ms())) {
        struct cg_leader leader = {.pid = supervisor->child.pid, .is_init = supervisor->child.pid != supervisor->group};

        cg_leader_signal(leader,
                         supervisor->due_ms == CG_NEVER ? cg_leader_stop_signal(supervisor->guest, leader) : SIGKILL);
        supervisor->due_ms = cg_now_ms() + CG_STOP_MS;
    }
}

void cg_supervisor_serve(const struct cg_guest *guest) {
    struct supervisor supervisor = {.guest = guest,
                                    .status = cg_status_load(guest),
                                    .child.fd = -1,
                                    .watcher.fd = -1,
                                    .log = -1,
                                    .due_ms = CG_NEVER};

    load_order(&supervisor);
    if (!supervisor.status.is_finished)
        begin_order(&supervisor);
    for (;;) {
        act(&supervisor);
        struct pollfd fds[] = {{guest->output[0], POLLIN, 0},
                               {supervisor.child.fd, POLLIN, 0},
                               {guest->wake_supervisor, POLLIN, 0},
                               {supervisor.watcher.fd, POLLIN, 0}};

        poll(fds, CG_LENGTH(fds), cg_ms_until(supervisor.due_ms));
        if (fds[0].revents)
            keep_output(&supervisor);
        if (fds[1].revents)
            handle_exit(&supervisor);
        if (fds[2].revents)
            load_order(&supervisor);
        if (fds[3].revents)
            reap_watcher(&supervisor);
    }
}
