/* Confines a process that handles a guest's or an image's data. It gets a user id of its own, no capabilities, empty
 * namespaces, the filter of call_filter.h, and a read-only root. That root is a tmpfs with bind mounts, so deleting
 * files on the host cannot unmount anything in it. QEMU needs its /proc to save the guest.
 *
 * The jail needs `CAP_SYS_ADMIN` and `pivot_root`, so it does not work in a chroot or on a host that runs from its
 * initramfs. It has no shell, so QEMU and the tools must not be wrapper scripts. Only QEMU has a second, wider
 * seccomp filter (`-sandbox`), and only it is in the VM's cgroup. The relay and the tools stay in their caller's
 * cgroup, and can create user namespaces if the host allows that. Nothing limits a compromised QEMU's anonymous
 * memory or disk bandwidth. In a user namespace without the jail's user ids, as in tests without root, the processes
 * keep the caller's user. That user owns the bases, so a compromised QEMU could write to those that it shares. */
#ifndef CQ_MACHINE_JAIL_H
#define CQ_MACHINE_JAIL_H

#include <jansson.h>
#include <stdbool.h>

/* A jailed process has this user and group id plus its pid on the host. Distributions leave the range unassigned. */
#define JAIL_FIRST_ID 0x70000000U
/* Of processes and threads. QEMU aborts if it cannot start a thread; it needs one for each vCPU, and 64 for disks. */
#define JAIL_TASKS_MAX 1024
#define KERNEL_REMEDY "use Linux 5.18 or later"
/* How a jailed program names a file that it has as a descriptor. */
#define JAIL_STRING(number) #number
#define JAIL_PATH(number) "/proc/self/fd/" JAIL_STRING(number)

/* What to do about the errno of a step that confines a process. It keeps errno. */
const char *jail_remedy(void);
/* Before jail_enter: makes the jail's user the owner of a file, so that it can open JAIL_PATH(fd) for writing. */
void jail_give(int fd);
/* Jails the caller, which is the first process of a PID namespace. mounts: maps absolute paths in the jail to files or
 * directories of the host; /proc, /dev/null and /dev/urandom are added. With NULL, the root is empty. */
void jail_enter(const json_t *mounts, bool uses_kvm);

#endif
