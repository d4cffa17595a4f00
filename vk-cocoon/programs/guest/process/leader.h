/* The main process of the pod's command. The supervisor records it, so that other commands can join the namespaces
 * of an init system, and a shutdown can stop it. */
#ifndef CG_PROCESS_LEADER_H
#define CG_PROCESS_LEADER_H

#include <sys/types.h>

#include "system/guest.h"

/* From the stop signal to SIGKILL. */
#define CG_STOP_MS 10000

struct cg_leader {
    pid_t pid;    /* 0 = nothing runs */
    bool is_init; /* it is process 1 of a PID namespace, and has mount and cgroup namespaces */
};

struct cg_leader cg_leader_load(const struct cg_guest *guest);
/* Prints the cause of a failure. There must be one writer at a time. */
bool cg_leader_save(const struct cg_guest *guest, struct cg_leader leader);
/* The signal that asks it to stop: the image's STOPSIGNAL or the program's usual one, if the process handles that.
 * Otherwise SIGTERM, or SIGKILL for a process 1 to which the kernel would not deliver SIGTERM. */
int cg_leader_stop_signal(const struct cg_guest *guest, struct cg_leader leader);
/* Signals its process group. An init system stops its own processes, so it is signalled alone. */
void cg_leader_signal(struct cg_leader leader, int number);

#endif
