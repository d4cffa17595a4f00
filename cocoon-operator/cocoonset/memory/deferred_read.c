#include "cocoonset/memory/deferred_read.h"

#include "cocoonset/pass/set_writes.h"

int op_pass_read_back(struct op_pass *pass, const char *vm_name, const struct op_repair_watch *watch,
                      struct op_stored *stored, struct cc_err *err) {
    const struct op_deferred_read read = {.registry = op_pass_registry(pass),
                                          .vm_name = vm_name,
                                          .queue = pass->controller->queue,
                                          .object = &pass->set->base.meta,
                                          .slots = &pass->controller->copies,
                                          .watch = watch};
    int rc = op_stored_read_back(&read, stored, err);
    return rc != 0 ? rc : op_pass_confirm_set(pass, err);
}
