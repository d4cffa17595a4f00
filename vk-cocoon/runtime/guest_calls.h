/* The calls into a Linux guest, as one table for each kind of image. cocoon-guest does in a plain image what the shell
 * scripts of env_file.h and command_calls.h do elsewhere, with the same input, output and exit codes. A guest keeps the
 * cocoon-guest that it booted with, so the words of a call never change. Pure. */
#ifndef VK_RUNTIME_GUEST_CALLS_H
#define VK_RUNTIME_GUEST_CALLS_H

#include "base/time.h"
#include "runtime/command_calls.h"

#define VK_GUEST_PROGRAM "/.cocoon/cocoon-guest"
#define VK_GUEST_EXIT_USAGE 2 /* also for a verb that is newer than the guest */

struct vk_guest_calls {
    bool has_guest_program; /* it boots with cocoon-guest, so it has an agent and needs no copy of that program */
    bool runs_entrypoint;   /* it has a command even if its pod names none */
    struct {
        struct cc_words head;       /* precedes the arguments */
        const char *by_hand;        /* the same for a person's shell */
        bool reads_script;          /* its input ends with setup.sh */
        const char *network_remedy; /* ends the message of a network failure; may be "" */
    } setup;
    /* cc_command_parse or cc_image_command_parse. */
    int (*parse_command)(const char *text, struct cc_arena *arena, struct cc_command *ret, struct cc_err *err);

    /* Each of these sets argv and argc of *into, in the arena. */
    void (*write_variables)(struct cc_arena *arena, struct vk_exec_options *into);
    /* For a file with names that a shell cannot export. NULL for the scripts, and the cocoon-guest of 0.8.0 lacks it.
     */
    void (*write_any_variables)(struct cc_arena *arena, struct vk_exec_options *into);
    void (*remove_variables)(struct cc_arena *arena, struct vk_exec_options *into);
    /* Makes the command that is in *into run with the pod's variables. */
    void (*apply_variables)(struct cc_arena *arena, struct vk_exec_options *into);
    /* Installs the egress CA (trust_file.h). The cocoon-guest of 0.4.0 lacks it. */
    void (*trust)(struct cc_arena *arena, struct vk_exec_options *into);
    /* May also set the input. */
    void (*ensure)(const struct vk_command_request *request, struct cc_arena *arena, struct vk_exec_options *into);
    void (*logs)(struct vk_log_cursor from, struct cc_arena *arena, struct vk_exec_options *into);
    void (*probe)(const struct cc_readiness_probe *probe, struct cc_arena *arena, struct vk_exec_options *into);
    /* Only forwards. The cocoon-guest of 0.4.0 lacks it. */
    void (*set_clock)(struct cc_wall now, struct cc_arena *arena, struct vk_exec_options *into);
    /* Keeps deleted files out of the next snapshot. NULL for the scripts, and the cocoon-guest of 0.4.0 lacks it. */
    void (*trim)(struct cc_arena *arena, struct vk_exec_options *into);
};

/* A static table. vm may be NULL, which gives that of the scripts. */
const struct vk_guest_calls *vk_guest_calls_of(const struct vk_vm *vm);

#endif
