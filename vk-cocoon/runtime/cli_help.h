/* Reads what `cocoon version` and `cocoon VERB --help` print. Pure; the caller bounds the texts. */
#ifndef VK_RUNTIME_CLI_HELP_H
#define VK_RUNTIME_CLI_HELP_H

#include <stdbool.h>

#define VK_CLI_VERSION_BYTES 64

/* verb: "vm run". Asked about a verb that it lacks, cocoon prints the help of the parent command and exits with 0, so
 * the verb must be in a usage line. */
bool vk_help_has_verb(const char *help, const char *verb);
/* flag: "--name" or "-o". Only a flag's own entry counts, not a mention in the description of another. */
bool vk_help_has_flag(const char *help, const char *flag);
/* The word after "Version:", up to its first byte that is not printable ASCII and cut to fit; "unknown" without one. */
void vk_version_parse(const char *output, char ret[VK_CLI_VERSION_BYTES]);
/* Only cocoon-qemu prints the field "Hypervisor:". */
bool vk_version_is_of_qemu(const char *output);

#endif
