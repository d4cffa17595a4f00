/* The variables that point TLS clients at the bundle with the egress CA. See vk-cocoon/runtime/trust_file.h. */
#ifndef CG_PROCESS_TRUST_VARIABLES_H
#define CG_PROCESS_TRUST_VARIABLES_H

#include <stdbool.h>

#include "system/text.h"

#define CG_TRUST_DIRECTORY "/etc/cocoon"
#define CG_TRUST_LINK CG_TRUST_DIRECTORY "/ca-bundle.crt"

/* Once the CA is installed, sets those that this process lacks. */
void cg_trust_set_variables(void);
/* Adds them to the files of sudo, PAM, login shells and systemd. Skips a file that cannot be written, is not text or
 * exceeds 1 MiB. Returns whether systemd's file has changed. */
bool cg_trust_save_variables(void);
/* Adds the paths of those files. */
void cg_trust_list_variable_files(struct cg_words *into);
/* Removes the lines that cg_trust_save_variables adds, in place. */
void cg_trust_remove_variables(char *text);

#endif
