/* The pod's variables in /run/cocoon/env. The format and the exit codes are those of vk-cocoon/runtime/env_file.c. */
#ifndef CG_PROCESS_VARIABLES_H
#define CG_PROCESS_VARIABLES_H

#include "system/guest.h"

#define CG_VARIABLES_BYTES_MAX ((size_t)128 * 1024)

/* Adds NAME=VALUE for each `export NAME='VALUE'` and `#variable NAME=VALUE`. Stops and returns false at anything else.
 * Modifies `text`. */
bool cg_variables_parse(char *text, struct cg_words *into);
void cg_variables_load(const struct cg_guest *guest, struct cg_words *into);
bool cg_variables_exist(const struct cg_guest *guest);

/* Standard input is a line with the file's size, and the file. Only root and the image's USER can read the result.
 * A file with `#variable` comes with the verb env-write-any, so that a program that would ignore it refuses it. */
cg_verb cg_env_write;
cg_verb cg_env_remove;

#endif
