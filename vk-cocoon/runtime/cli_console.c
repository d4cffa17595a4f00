/* Finds the console of a VM. A cocoon that prints no `console_path` leaves that to its `vm console`, which needs a
 * terminal and interprets escape sequences, so the two places where that command looks are checked here. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "http/client.h"
#include "runtime/cli_internal.h"
#include "runtime/cli_records.h"

#define VM_INFO_URL "http://localhost/api/v1/vm.info"
#define VM_INFO_MS 10000

CC_YIELDS static int get_vm_info(struct cc_http_client *client, struct cc_buf *into, struct cc_err *err) {
    struct cc_http_response *response cc_cleanup(cc_http_response_close_p) = NULL;
    CC_DEADLINE_MS(VM_INFO_MS);
    int rc = cc_http_open(client, &(struct cc_http_request){.method = "GET", .url = VM_INFO_URL}, &response, err);

    if (rc == 0 && cc_http_status(response) != 200)
        return cc_err_set(err, CC_IO, "HTTP %d", cc_http_status(response));
    return rc == 0 ? cc_http_read_all(response, into, err) : rc;
}

CC_YIELDS static int query_pty(const char *api_socket, char **ret, struct cc_err *err) {
    /* The path may be too long for a socket address, so the socket is reached through a descriptor. */
    int handle cc_cleanup(cc_fd_close_p) = open(api_socket, O_PATH | O_CLOEXEC);

    if (handle < 0)
        return cc_err_errno(err, errno, "open %s", api_socket);
    char *address cc_cleanup(cc_free_p) = cc_xasprintf("/proc/self/fd/%d", handle);
    struct cc_http_client *client = cc_http_client_new(
        cc_loop_current(), &(struct cc_http_client_options){.user_agent = "vk-cocoon", .unix_socket = address});
    struct cc_buf body cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&body, VK_RECORD_BYTES_MAX);
    int rc = get_vm_info(client, &body, err);
    cc_http_client_free(client);
    if (rc == 0)
        rc = vk_console_pty_parse(body.data, body.len, ret, err);
    if (rc != 0)
        cc_err_wrap(err, "query Cloud Hypervisor at %s", api_socket);
    return rc;
}

/* *ret: the path as the host names it, "" if there is none. */
CC_YIELDS static int find_console(const struct vk_vm *vm, char **ret, struct cc_err *err) {
    const char *slash = strrchr(vm->api_socket, '/');

    if (*vm->console || !slash) {
        *ret = cc_xstrdup(vm->console);
        return 0;
    }
    char *serial cc_cleanup(cc_free_p) =
        cc_xasprintf("%.*s/console.sock", (int)(slash - vm->api_socket), vm->api_socket);

    if (access(serial, F_OK) != 0 && !cc_text_equal(vm->hypervisor, "firecracker"))
        return query_pty(vm->api_socket, ret, err);
    *ret = cc_take(serial);
    return 0;
}

int vk_cocoon_cli_console(struct vk_cocoon_cli *cli, const char *id, char **ret, struct cc_err *err) {
    char *found cc_cleanup(cc_free_p) = NULL;
    const struct vk_vm *vm = NULL;
    int rc = vk_cli_vm_inspect(cli, id, &vm, err);

    /* The number of a stopped VM's PTY may belong to another terminal by now. */
    if (rc == 0 && vk_vm_is_running(vm))
        rc = find_console(vm, &found, err);
    vk_vm_unref(vm);
    if (rc != 0)
        return rc;
    const char *path = cc_text_or(found, "");

    /* A container has a /dev of its own. Sockets are below COCOON_ROOT_DIR, which it shares with the host. */
    *ret = cli->host_options && cc_text_starts_with(path, "/dev/") ? vk_host_path(cli->host_options, path)
                                                                   : cc_xstrdup(path);
    return 0;
}
