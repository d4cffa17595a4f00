/* A shell script that plays cocoon in a temporary directory. It answers `version` and --help in cocoon's format and
 * appends the arguments of every other call to the file "log". */
#ifndef TEST_SUPPORT_NODE_COCOON_SCRIPT_H
#define TEST_SUPPORT_NODE_COCOON_SCRIPT_H

void cocoon_script_set_up(void);
void cocoon_script_tear_down(void);

/* Replaces the script "cocoon" and empties the log. lacks: verbs and flags that its help leaves out, with blanks
 * between them, or "help" for no text at all. body: shell text for the other calls; $D is the directory. */
void cocoon_script_write(const char *lacks, const char *body);
/* From now on the script is a cocoon-qemu, whose `host describe` prints this. */
void cocoon_script_describe(const char *output);

/* Results are valid until the tear-down. */
const char *cocoon_script_directory(void);
const char *cocoon_script_path(const char *name);
const char *cocoon_script_read(const char *name); /* "" when absent */

#endif
