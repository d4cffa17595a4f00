/* The files that QEMU or a disk tool needs in its jail: the bundle if there is one, and otherwise the distribution's
 * program with its libraries and data. Those are mounted one by one, so the jail keeps them when a package is upgraded.
 */
#ifndef CQ_MACHINE_PROGRAM_H
#define CQ_MACHINE_PROGRAM_H

#include <jansson.h>

#define QEMU_PROGRAM "qemu-system-x86_64"
#define SYSTEM_PATH "/usr/sbin:/usr/bin:/sbin:/bin"
#define INSTALL_REMEDY "install qemu-system-x86, squashfs-tools-ng, e2fsprogs and iproute2"

/* For a process that is about to enter its jail and run the program. Returns the mounts for jail_enter, as a new
 * object, and sets PATH and LD_LIBRARY_PATH for them. It leaves a descriptor open that holds the bundle. */
json_t *program_prepare(const char *name);

#endif
