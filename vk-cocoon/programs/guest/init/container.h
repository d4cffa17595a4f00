/* The mounts, devices and limits that programs expect in a container. */
#ifndef CG_INIT_CONTAINER_H
#define CG_INIT_CONTAINER_H

#include "system/guest.h"

/* Runs in the image's root, and fills all of *guest but `disk` and `output`. Failures are reported on stderr; the
 * result is false only if the guest cannot serve. */
bool cg_container_prepare(struct cg_guest *guest);

#endif
