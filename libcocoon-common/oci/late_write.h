/* A write of a manifest that has failed, and that a gateway may still deliver: cc_write_may_arrive_late. */
#ifndef CC_OCI_LATE_WRITE_H
#define CC_OCI_LATE_WRITE_H

#include "base/error.h"

#define CC_LATE_WRITE_MS 60000 /* after its failure; common gateways have dropped a request by then */

#endif
