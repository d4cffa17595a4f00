/* The power button, and the end of a guest. */
#ifndef CG_INIT_POWER_H
#define CG_INIT_POWER_H

#include "system/guest.h"

#define CG_BUTTONS_MAX 4

/* Opens the input device of that number. Returns -1 if there is none. */
int cg_button_open(int number);
/* Reads one event. Closes *fd if the device has gone. */
bool cg_button_is_pressed(int *fd);
/* Gives the pod's command 10 s to stop before the other processes, if it is an init system or has a stop signal of its
 * own. The supervisor must have been ended. */
void cg_stop_command(const struct cg_guest *guest);
/* Ends all processes, with SIGKILL after 10 s, and flushes the disks. `how` is RB_AUTOBOOT or RB_POWER_OFF.
 * `guest` is NULL after a boot that has failed. */
_Noreturn void cg_shut_down(const struct cg_guest *guest, int how);

#endif
