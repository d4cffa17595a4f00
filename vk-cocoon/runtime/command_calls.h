/* The guest commands that keep a pod's command running (command.sh), read its output and run an exec probe. Each
 * function sets argv, argc and perhaps the input of *into, in the arena; the user's words stay arguments. Pure. */
#ifndef VK_RUNTIME_COMMAND_CALLS_H
#define VK_RUNTIME_COMMAND_CALLS_H

#include "meta/program.h"
#include "runtime/runtime.h"

/* Any other exit code is that of the CLI, the guest's agent or its shell. */
enum vk_command_exit {
    VK_COMMAND_RUNNING = 0,
    VK_COMMAND_NO_SCRIPT = 79, /* this version of command.sh is not installed */
    VK_COMMAND_STARTED,        /* by this call */
    VK_COMMAND_STARTING,
    VK_COMMAND_NO_VARIABLES,
    VK_COMMAND_NO_DIRECTORY,
    VK_COMMAND_NO_PROGRAM,
    VK_COMMAND_EXITED, /* and will be restarted */
    VK_COMMAND_UNSUITABLE,
};
#define VK_PROBE_EXIT_KILLED 137

struct vk_command_request {
    struct cc_command command; /* without words or an ENTRYPOINT, the guest is to run none */
    const char *claim;         /* a command that was started for another claim is replaced; "" = none */
    bool needs_variables, installs_script;
};
/* Guests and snapshots store it: computing it in another way would restart every command. */
const char *vk_command_id(const struct vk_command_request *request, struct cc_arena *arena);
void vk_command_ensure_call(const struct vk_command_request *request, struct cc_arena *arena,
                            struct vk_exec_options *into);
/* The program's exit code from the output of a call that ended with VK_COMMAND_EXITED; -1 = it has none. */
int vk_command_exit_code(const char *output);

/* A place in the output of a command. Zero is the beginning. */
struct vk_log_cursor {
    int64_t supervisor, offset;
};
void vk_command_logs_call(struct vk_log_cursor from, struct cc_arena *arena, struct vk_exec_options *into);
/* Removes the first line from that call's output, and moves the cursor past the rest. False when it is malformed. */
bool vk_command_logs_parse(struct cc_buf *output, struct vk_log_cursor *cursor);

/* The guest kills the probe's process group after its timeout, and starts none while the last one exists. */
void vk_probe_call(const struct cc_readiness_probe *probe, struct cc_arena *arena, struct vk_exec_options *into);

#endif
