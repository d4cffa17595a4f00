/* Guests that still run on the QEMU of an earlier host image. It does not yield. */
#ifndef VK_RUNTIME_OLD_QEMU_H
#define VK_RUNTIME_OLD_QEMU_H

/* Counts the processes that run the QEMU of a bundle other than the current one; 0 if that is unknown.
 * root: the host's "/". binary: the host's path of cocoon-qemu, which has its bundles in ../../qemu. */
int vk_old_qemu_count(const char *root, const char *binary);

#endif
