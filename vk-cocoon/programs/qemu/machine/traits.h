/* What platform_check compares, as lists of traits (meta/traits.h) for the scheduler. A list is separated by commas and
 * begins with the hypervisor. The caller frees it. NULL = unknown. */
#ifndef CQ_MACHINE_TRAITS_H
#define CQ_MACHINE_TRAITS_H

#include <stdbool.h>

/* Starts QEMU, and so needs root. */
char *traits_of_host(bool has_kvm);
/* files: the snapshot's directory. */
char *traits_of_snapshot(const char *files);

#endif
