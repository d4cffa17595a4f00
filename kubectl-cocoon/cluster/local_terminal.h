/* The terminal on this process's standard input, while a command in a guest uses it. */
#ifndef KC_CLUSTER_LOCAL_TERMINAL_H
#define KC_CLUSTER_LOCAL_TERMINAL_H

#include "cluster/guest_exec.h"

/* Starts zeroed. Only one may be in use at a time. */
struct kc_local_terminal {
    bool is_raw;
};

/* The first size puts the terminal into raw mode, so Ctrl-C works until the stream is open. From then on, a signal that
 * ends the process restores the terminal first. */
struct kc_terminal_sizes kc_local_terminal_sizes(struct kc_local_terminal *terminal);
void kc_local_terminal_restore(struct kc_local_terminal *terminal);

#endif
