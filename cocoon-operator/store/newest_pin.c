#include "store/newest_pin.h"

#include <string.h>

#include "guest/record.h"
#include "store/tags.h"

int op_newest_pinned(struct op_collection of, struct cc_arena *arena, struct cc_memory_id *ret, struct cc_err *err) {
    struct cc_strlist pins;
    int rc = op_list_pins(&of, arena, &pins, err);
    *ret = (struct cc_memory_id){0};
    for (size_t i = 0; i < pins.count && rc == 0; i++) {
        struct op_pin pin;
        struct op_tag tag;
        rc = op_pin_read(of.registry, &of.user, of.vm_name, pins.items[i], &pin, err);
        if (rc == 0)
            rc = op_tag_read(of.registry, &of.user, of.vm_name, pin.digest, arena, &tag, err);
        if (rc == 0 && cc_epoch_compare(op_as_recorded(tag.id).epoch, ret->epoch) > 0) {
            *ret = op_as_recorded(tag.id);
            memcpy(ret->digest, pin.pinned, sizeof ret->digest);
        }
        rc = rc == CC_NOT_FOUND ? 0 : rc;
    }
    return rc;
}
