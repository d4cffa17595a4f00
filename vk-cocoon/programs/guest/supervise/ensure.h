/* Tells the supervisor which command is to run, and reports its state. */
#ifndef CG_SUPERVISE_ENSURE_H
#define CG_SUPERVISE_ENSURE_H

#include "system/guest.h"

/* ensure ID required|optional DIRECTORY MODE [WORD...] exits with an enum cg_command_state. ID tells commands apart,
 * `required` waits for the pod's variables, and the DIRECTORY "" is the image's. MODE is one of:
 *   own      the words
 *   image    ENTRYPOINT, and the words or else CMD
 *   default  as `image` without words, but a command that was started with words is left running
 *   none     nothing */
cg_verb cg_ensure;

#endif
