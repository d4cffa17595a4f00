/* Tells the user what a copy leaves out. Paths and causes may come from the guest, and cannot steer the terminal. */
#ifndef KC_FILES_OMISSIONS_H
#define KC_FILES_OMISSIONS_H

#include <stdio.h>

#define KC_SKIPPED_SPECIAL "it is a socket, pipe or device"
#define KC_SKIPPED_OUTWARD "it is a symbolic link that could lead outside the copy"

struct kc_omissions {
    FILE *out;
    size_t failures;
};

/* For what is never copied. The command still succeeds. */
void kc_omissions_skip(const struct kc_omissions *omissions, const char *path, const char *reason);
/* The copy continues, and the command fails at its end. */
void kc_omissions_fail(struct kc_omissions *omissions, const char *path, const char *cause);

#endif
