/* Makes the guest's interfaces match a list of NICs. */
#ifndef CG_SETUP_NICS_H
#define CG_SETUP_NICS_H

#include "setup/machine.h"

enum cg_nics_result { CG_NICS_DONE, CG_NICS_MISNAMED, CG_NICS_FAILED };

/* Each NIC takes the name of the one that had its position in `old`, and `wanted` receives the names. is_new_vm: the
 * guest was cloned since. Blocks up to 5 s for each NIC that is not plugged in yet. Failures are reported on stderr. */
enum cg_nics_result cg_nics_apply(const struct cg_nics *old, struct cg_nics *wanted, bool is_new_vm);

#endif
