/* The egress CA in a Linux guest. trust.sh, or `cocoon-guest trust`, reads the roots between two marker lines and puts
 * that block into each of the system's bundles, atomically and in place of an earlier one. Where it can, it also puts
 * the block among the files from which the distribution's tools rebuild those bundles.
 *
 * VK_TRUST_BUNDLE is a link to the system's bundle, so it includes roots that are installed later. While it exists,
 * commands get four variables that name it. For programs that others start, the variables are added to the files of
 * sudo, PAM, login shells and systemd, as docs/reference/network.md#credentials describes. A failure there is only
 * printed, since the guest's commands work without those files. The exit codes are those of env_file.h. Pure.
 *
 * The node writes those files even if the image lacks their programs, which may be installed later. It only adds
 * lines, and only for variables that a file does not mention, so a user can edit a line or comment it out. The guest
 * and its clones keep the CA and these files after the credential's removal. */
#ifndef VK_RUNTIME_TRUST_FILE_H
#define VK_RUNTIME_TRUST_FILE_H

#include "runtime/runtime.h"

#define VK_TRUST_BUNDLE "/etc/cocoon/ca-bundle.crt"
#define VK_TRUST_DEFAULT(name) " " #name "=\"${" #name "-" VK_TRUST_BUNDLE "}\""
/* A shell command that exports those of the variables that are not set. */
#define VK_TRUST_EXPORT                                                                                                \
    "[ ! -r " VK_TRUST_BUNDLE " ] || export" VK_TRUST_DEFAULT(SSL_CERT_FILE) VK_TRUST_DEFAULT(REQUESTS_CA_BUNDLE)      \
        VK_TRUST_DEFAULT(GIT_SSL_CAINFO) VK_TRUST_DEFAULT(NODE_EXTRA_CA_CERTS)

/* Sets the input of *into, in the arena. roots: PEM that ends with a line break. */
void vk_trust_input(const char *roots, struct cc_arena *arena, struct vk_exec_options *into);
/* Sets argv and argc of *into. The script needs cat, ln, mkdir, mv, readlink, rm and sed, and uses chmod, cp and
 * timeout. */
void vk_trust_command(struct cc_arena *arena, struct vk_exec_options *into);

#endif
