/* The verb `terminal WORD...`: runs a command on a pseudo-terminal, and exits with its code.
 *
 * The input is a series of frames: rows, columns and a length, each in 16 bits with the high byte first, and then that
 * many typed bytes. The command starts at the first frame. The end of the input hangs the terminal up.
 *
 * After the words `CG_TERMINAL_PROGRAM_PATH hosted run USER`, the command runs as that user. They also work in an older
 * guest, if the image's user is root. */
#ifndef CG_STREAM_TERMINAL_H
#define CG_STREAM_TERMINAL_H

#include "system/guest.h"

#define CG_TERMINAL_PROGRAM_PATH "/.cocoon/./cocoon-guest"

cg_verb cg_terminal;

#endif
