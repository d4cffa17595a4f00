/* The results of the periodic checks of a guest: its reachability, its command and its readinessProbe. */
#ifndef VK_PROVIDER_STATE_CHECKS_H
#define VK_PROVIDER_STATE_CHECKS_H

#include "aio/fiber.h"

enum vk_probe_result { VK_PROBE_SILENT, VK_PROBE_NO_ADDRESS, VK_PROBE_READY };
struct vk_probe {
    bool active;
    unsigned serial;             /* a later probe has another one */
    enum vk_probe_result result; /* debounced */
    unsigned failures;
    int64_t interval_ns;
    char message[200];
};

/* The subjects are those of state/program.h. Messages are owned, and may be NULL. */
struct vk_command_state {
    uint64_t subject;
    const char *problem; /* a static reason for Ready=False; NULL = none */
    char *message;
    unsigned starts; /* grows when a check finds that the program did not keep running */
    unsigned unanswered;
    int64_t delay_ms;
    struct cc_mono next_delivery; /* the guest cannot ask for its variables earlier */
    bool has_stopped_inherited;   /* the command that came with the snapshot; see vk_program_awaits_restart */
};
struct vk_probe_state {
    uint64_t subject;
    bool passes;
    char *message;
    struct cc_fiber *fiber;
};

#endif
