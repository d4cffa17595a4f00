/* A guest that sends UDP datagrams without pause. The destination is in its memory, so a resumed guest and a fork send
 * from their first instant. Each datagram is "<boot id> <counter> <pid>". */
#include "sim.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

/* Unused memory is not zero, so the destination needs a mark. */
#define MARK UINT64_C(0x73656e64696e6721)
enum { DESTINATION_WORD = 2, MARK_WORD = 3 };

int guest_sender_set(const json_t *vm, const char *destination) {
    uint64_t words[2] = {0};
    if (!cc_text_equal(destination, "off")) {
        char *copy cc_cleanup(cc_free_p) = cc_text_trim(destination);
        char *rest = copy;
        struct in_addr address;
        int64_t port;
        if (inet_pton(AF_INET, strsep(&rest, ":"), &address) != 1 || !cc_parse_int64(rest, 1, UINT16_MAX, &port))
            die("send: \"%s\" is neither ADDRESS:PORT nor off", destination);
        words[0] = (uint64_t)port << 32 | address.s_addr;
        words[1] = MARK;
    }
    char directory[PATH_BYTES], path[PATH_BYTES];
    guest_dir(directory, vm);
    path_of(path, "%s/memory-ranges", directory);
    int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0 || pwrite(fd, words, sizeof words, DESTINATION_WORD * sizeof *words) != sizeof words)
        die("send: %s: %s", path, strerror(errno));
    close(fd);
    return 0;
}

void guest_sender_boot(const json_t *vm) {
    char path[PATH_BYTES];
    struct cc_buf destination cc_cleanup(cc_buf_done);
    cc_buf_init(&destination, 64);
    path_of(path, "%s/sim/send", root_dir());
    if (cc_file_read(path, &destination, NULL) == 0)
        guest_sender_set(vm, destination.data);
}

bool guest_sender_send(const volatile uint64_t *memory) {
    static int fd = -1;
    if (memory[MARK_WORD] != MARK)
        return false;
    if (fd < 0)
        fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons((uint16_t)(memory[DESTINATION_WORD] >> 32)),
                             .sin_addr.s_addr = (uint32_t)memory[DESTINATION_WORD]};
    char text[64];
    int length = snprintf(text, sizeof text, "%016llx %llu %d", (unsigned long long)memory[1],
                          (unsigned long long)memory[0], (int)getpid());
    /* This fails while the guest has no NIC. */
    (void)sendto(fd, text, (size_t)length, 0, (struct sockaddr *)&to, sizeof to);
    return true;
}
