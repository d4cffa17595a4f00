/* Programs that the agent runs, several at a time. Each has a directory, where the host fills `words` and `stdin` and
 * creates `eof`, and reads `stdout`, `stderr` and at last `status`, which is one byte. */
#ifndef GUEST_INIT_PROGRAMS_H
#define GUEST_INIT_PROGRAMS_H

/* All return an exit status. */
int program_start(const char *directory);
int program_clear(const char *directory);
/* The image has no perl. This stands in for the one line with which vk-cocoon's setup.sh makes an ioctl on its standard
 * input, and reports a success on the console. */
int program_perl(int argc, char **argv);

#endif
