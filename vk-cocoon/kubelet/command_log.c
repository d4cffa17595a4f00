#include "kubelet/command_log.h"

#define CHUNK_BYTES 4096

CC_YIELDS static int collect(struct cc_process *process, struct cc_buf *output, struct cc_err *err) {
    char chunk[CHUNK_BYTES];
    struct cc_exit exit = {0};
    size_t count;
    int rc;

    while ((rc = cc_io_read(cc_process_out(process), chunk, sizeof chunk, &count, err)) == 0 && count > 0) {
        if (cc_buf_append(output, chunk, count) != 0)
            return cc_buf_check(output, "the guest's response", err);
    }
    if (rc == 0)
        rc = cc_process_wait(process, &exit, err);
    if (rc != 0 || exit.status == 0 || exit.status == VK_COMMAND_NO_SCRIPT)
        return rc;
    return cc_err_set(err, CC_UNAVAILABLE, "cocoon vm exec: exit code %d; check that the guest runs cocoon-agent",
                      exit.status);
}

int vk_command_log_read(const struct vk_kubelet_host *host, const struct vk_vm *vm, struct vk_log_cursor *cursor,
                        struct cc_buf *ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_exec_options call = {.vm_id = vm->id};
    struct cc_process *process = NULL;

    cc_buf_init(ret, VK_COMMAND_LOG_BYTES_MAX);
    vk_guest_calls_of(vm)->logs(*cursor, &arena, &call);
    int rc = host->ops->exec_start(host->ctx, &call, false, &process, err);

    if (rc == 0)
        rc = collect(process, ret, err);
    cc_process_free(process);
    if (rc == 0 && !vk_command_logs_parse(ret, cursor))
        rc = cc_err_set(err, CC_PROTOCOL, "the guest's response is malformed");
    return rc == 0 ? 0 : cc_err_wrap(err, "read the output of the command");
}
