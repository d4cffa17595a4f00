#include "cocoonset/losses.h"

#include <stdarg.h>

#include "base/alloc.h"

void op_loss_record(struct op_pass *pass, const char *pod_name, const char *vm_name, const char *cause,
                    const char *format, ...) {
    struct cc_arena *arena = &pass->arena;
    va_list arguments;
    va_start(arguments, format);
    char *message cc_cleanup(cc_free_p) = cc_xvasprintf(format, arguments);
    va_end(arguments);
    struct cc_loss_status *losses = CC_ARENA_ARRAY(arena, struct cc_loss_status, pass->new_loss_count + 1);
    for (size_t i = 0; i < pass->new_loss_count; i++)
        losses[i] = pass->new_losses[i];
    losses[pass->new_loss_count++] = (struct cc_loss_status){.pod_name = cc_arena_strdup(arena, pod_name),
                                                             .vm_name = cc_arena_strdup(arena, vm_name),
                                                             .cause = cc_arena_strdup(arena, cause),
                                                             .message = cc_arena_strdup(arena, message),
                                                             .time = cc_now_wall()};
    pass->new_losses = losses;
}
