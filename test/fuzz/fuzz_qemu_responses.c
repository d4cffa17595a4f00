/* What a guest's agent or a QEMU may send: a session ends with an exit status or an error, and a monitor command never
 * succeeds on a response to another one. */
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "fuzz/fuzz.h"
#include "host/files.h"
#include "host/monitor.h"
#include "machine/agent.h"

static void receive(const char *first_line, const uint8_t *data, size_t size) {
    int session cc_cleanup(cc_fd_close_p) = memfd_create("session", 0);
    int output cc_cleanup(cc_fd_close_p) = memfd_create("output", 0);
    struct cc_err err = {0};
    fuzz_require(write_all(session, first_line, strlen(first_line)) && write_all(session, data, size) &&
                 lseek(session, 0, SEEK_SET) == 0);
    int status, rc = agent_receive(session, output, output, NULL, &status, &err);
    fuzz_require_error(rc, &err);
    fuzz_require(rc != 0 || (status >= 0 && status <= 255));
    fuzz_require(file_size(output) <= (int64_t)size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int ends[2];
    receive("", data, size);
    receive("{\"type\":\"started\",\"chunks\":true}\n", data, size);
    receive("{\"type\":\"joined\"}\n", data, size);

    fuzz_require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
    send(ends[1], data, size, 0);
    fuzz_require(!monitor_do(ends[0], "stop", NULL) && *monitor_error());
    cc_fd_close(ends[0]);
    cc_fd_close(ends[1]);
    return 0;
}
