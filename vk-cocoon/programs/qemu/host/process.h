/* Processes that outlive the call that started them. A pid is reused, so a record also keeps the start time and the
 * host's boot id. */
#ifndef CQ_HOST_PROCESS_H
#define CQ_HOST_PROCESS_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* In clock ticks since boot; 0 when the process is gone or a zombie. */
int64_t start_ticks(int64_t pid);
/* Static storage. */
const char *host_boot_id(void);
/* A new object for the two calls below. */
json_t *process_identity(pid_t pid);
bool process_is_alive(pid_t pid, const json_t *identity);
/* Does nothing if the process has ended. */
void process_signal(pid_t pid, const json_t *identity, int number);
/* Returns when it has ended. */
void process_kill(pid_t pid, const json_t *identity);
/* Whether a process other than `except` has the file open under a name that has been removed. True if unknown. */
bool process_holds_unlinked(int file, pid_t except);

#endif
