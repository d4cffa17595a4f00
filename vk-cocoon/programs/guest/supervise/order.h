/* What `ensure` and the supervisor exchange through the state directory. `ensure` writes the order, and the supervisor
 * the status. Each is replaced atomically, so either process may be killed at any point. */
#ifndef CG_SUPERVISE_ORDER_H
#define CG_SUPERVISE_ORDER_H

#include "system/guest.h"

/* The values of enum vk_command_exit. */
enum cg_command_state {
    CG_COMMAND_RUNNING = 0,
    CG_COMMAND_STARTED = 80,
    CG_COMMAND_STARTING,
    CG_COMMAND_NO_VARIABLES,
    CG_COMMAND_NO_DIRECTORY,
    CG_COMMAND_NO_PROGRAM,
    CG_COMMAND_EXITED,
    CG_COMMAND_UNSUITABLE,
};

#define CG_ORDER_ID_BYTES 128
struct cg_order {
    struct {
        unsigned number; /* rises with each new command; 0 = there has been none */
        char id[CG_ORDER_ID_BYTES];
        bool needs_variables;
        bool has_words; /* of the pod; otherwise it is the image's own program, which may finish */
    } head;
    struct cg_words words; /* owned: the directory ("" = the image's), then the arguments, if anything is to run */
};
struct cg_status {
    unsigned number; /* of the order */
    enum cg_command_state state;
    int exit_code;
    bool is_finished; /* nothing runs, and nothing is to be started */
};

/* What has not been saved yet is zeroed. A failure to save sets errno. */
struct cg_order cg_order_load(const struct cg_guest *guest);
bool cg_order_save(const struct cg_guest *guest, const struct cg_order *order);
struct cg_status cg_status_load(const struct cg_guest *guest);
bool cg_status_save(const struct cg_guest *guest, const struct cg_status *status);

#endif
