/* The pod status as values, its comparison and its patch. Pure; strings
 * are borrowed from the input. */
#ifndef VK_PROVIDER_PUBLISH_STATUS_H
#define VK_PROVIDER_PUBLISH_STATUS_H

#include "provider/state/guest_space.h"
#include "provider/state/program.h"

struct vk_status {
    const char *phase, *pod_ip, *container;
    bool ready, initialized;
    const char *ready_reason, *ready_message;
    enum cc_container_state state;
    const char *state_reason, *state_message;
    int exit_code;
    const char *image_id;          /* NULL without a VM */
    const char *binding, *vm_name; /* type and message of the condition of state/binding.h; NULL = none */
    const char *eviction_request;  /* the reason of CC_CONDITION_EVICTION_REQUESTED; NULL = none */
    struct vk_status_memory times;
};
struct vk_status_input {
    const struct cc_pod *pod;
    bool has_vm, wants_sleep;
    enum vk_stop stop;
    const char *eviction_request;
    const char *ip, *lifecycle, *image_id;
    bool probe_ready;
    const char *probe_message;
    struct vk_program_verdict program;
    const struct vk_status_memory *before;
    struct cc_wall now;
};
void vk_status_build(const struct vk_status_input *input, struct vk_status *ret);
/* Succeeded or Failed: the container ended. */
void vk_status_terminal(const struct cc_pod *pod, const char *phase, const char *reason, const char *message,
                        int exit_code, struct cc_wall now, struct vk_status *ret);
/* server NULL is unknown, and differs. */
bool vk_status_differs(const struct vk_status *status, const struct cc_pod *server, const char *node_ip);
/* The whole body. New reference. */
json_t *vk_status_patch(const struct vk_status *status, const char *uid, const struct cc_pod *server,
                        const char *node_ip);
void vk_status_remember(struct vk_status_memory *memory, const struct cc_pod *server);
/* Takes over the restarts that the pod shows, if they are more. */
void vk_status_remember_restarts(struct vk_status_memory *memory, const struct cc_pod *server);

#endif
