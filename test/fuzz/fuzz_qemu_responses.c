/* What a guest's agent or a QEMU may send: a session ends with an exit status or an error, and a monitor command never
 * succeeds on a response to another one. */
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include "base/file.h"
#include "fuzz/fuzz.h"
#include "host/files.h"
#include "host/monitor.h"
#include "machine/agent.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int session cc_cleanup(cc_fd_close_p) = open(fuzz_file(data, size), O_RDONLY);
    int output cc_cleanup(cc_fd_close_p) = memfd_create("output", 0);
    struct cc_err err = {0};
    int status, ends[2], rc = agent_receive(session, output, output, &status, &err);
    fuzz_require_error(rc, &err);
    fuzz_require(rc != 0 || (status >= 0 && status <= 255));
    fuzz_require(file_size(output) <= (int64_t)size);

    fuzz_require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
    send(ends[1], data, size, 0);
    fuzz_require(!monitor_do(ends[0], "stop", NULL) && *monitor_error());
    cc_fd_close(ends[0]);
    cc_fd_close(ends[1]);
    return 0;
}
