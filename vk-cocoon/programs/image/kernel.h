/* Recognizes an image's own kernel by the rule of the cocoon CLI, which boots the last regular vmlinuz* and initrd.img*
 * in / or /boot of the archive. */
#ifndef CI_KERNEL_H
#define CI_KERNEL_H

#include "tree.h"

enum { CI_KERNEL = 1, CI_INITRD = 2, CI_BOOTABLE = CI_KERNEL | CI_INITRD };

/* CI_KERNEL, CI_INITRD or 0. */
unsigned ci_boot_role_of_entry(const struct ci_entry *entry);
unsigned ci_boot_role_of_node(const struct ci_node *node);
/* Whether it has both. */
bool ci_tree_is_bootable(const struct ci_tree *tree);

#endif
