/* QEMU's machine protocol (QMP). QEMU serves one connection at a time. After a failure, monitor_error() has the cause.
 */
#ifndef CQ_HOST_MONITOR_H
#define CQ_HOST_MONITOR_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "meta/qemu_layout.h"

#define MONITOR_SOCKET "monitor.sock"
#define MONITOR_HELD "monitor.held"
#define MEMORY_FILE CC_QEMU_SAVED_MEMORY
#define DEVICES_FILE "device-state"
#define DEVICES_BYTES_MAX (INT64_C(64) << 20)

/* Renames the socket to MONITOR_HELD, and back. That marks a guest which must not run before a recovery, and keeps
 * older releases, which know no such recovery, from reaching its QEMU. */
void monitor_hold(const char *directory);
bool monitor_is_held(const char *directory);
void monitor_release(const char *directory);

/* Connects to the socket, held or not; -1 on failure, and at once if QEMU is frozen (machine/guard.h). */
int monitor_open(const char *directory);
/* A new reference to what the command returns, NULL when it failed. passed: a descriptor, or -1. */
json_t *monitor_call(int monitor, const char *command, json_t *take_arguments, int passed);
bool monitor_do(int monitor, const char *command, json_t *take_arguments);
/* Returns when QEMU's main loop has made at least that many rounds, of which there may be up to 4,096. */
bool monitor_await_rounds(int monitor, size_t count);
/* Stops the guest, also after a save that was killed. */
bool monitor_pause(int monitor);
bool monitor_resume(int monitor);
/* Writes the state of a paused machine to a file, without the memory that is mapped shared. */
bool monitor_save_devices(int monitor, int file);
/* Loads that state into a QEMU started with `-incoming defer`. The guest stays paused. */
bool monitor_load_devices(int monitor, int file);
/* Static storage. */
const char *monitor_error(void);

#endif
