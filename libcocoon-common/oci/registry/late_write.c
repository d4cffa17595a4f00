#include "oci/late_write.h"

bool cc_write_may_arrive_late(const struct cc_err *failure) {
    return failure->code == CC_TIMEOUT || failure->code == CC_OUTCOME_UNKNOWN || failure->status == 502 ||
           failure->status == 504;
}
