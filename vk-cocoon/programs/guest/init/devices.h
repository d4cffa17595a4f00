/* What udev and kmod would do at boot: device nodes, their modes, and modules that load on demand. */
#ifndef CG_INIT_DEVICES_H
#define CG_INIT_DEVICES_H

/* Runs in the image's root, with /dev and /proc mounted. Failures are reported on stderr; the guest still serves. */
void cg_devices_prepare(void);

#endif
