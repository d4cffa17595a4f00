/* Removes root's password. */
#ifndef CG_PROCESS_PASSWORD_H
#define CG_PROCESS_PASSWORD_H

#include <stdbool.h>

/* The content of /etc/passwd or /etc/shadow with `*` as root's password, which the caller frees. NULL if root has no
 * usable password there. With `!`, an sshd without PAM would refuse keys too. */
char *cg_password_remove(const char *accounts);
/* Files that need no change are not touched. Failures are reported on stderr. */
bool cg_lock_root(void);

#endif
