/* The verb `terminal WORD...`: runs a command on a pseudo-terminal, and exits with its code.
 *
 * The input is a series of frames: rows, columns and a length, each in 16 bits with the high byte first, and then that
 * many typed bytes. The command starts at the first frame. The end of the input hangs the terminal up. */
#ifndef CG_STREAM_TERMINAL_H
#define CG_STREAM_TERMINAL_H

#include "system/guest.h"

cg_verb cg_terminal;

#endif
