/* Confines the process before it reads an image. */
#ifndef CI_SANDBOX_H
#define CI_SANDBOX_H

#include "base/error.h"

/* Afterwards it can only allocate memory, use pread(2) and write(2) on the descriptors that it has, and exit. Other
 * system calls fail with EPERM. Root becomes the user 65534. IO when a step fails: do not continue then. */
CC_MUST_USE int ci_sandbox_enter(struct cc_err *err);

#endif
