/* Whatever bytes either end of the serial transport has read, it stays within its bounds, and a new host then gets a
 * session that carries exactly its own data, beside one that is stalled. */
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/file.h"
#include "fuzz/fuzz.h"
#include "serial/frame.h"
#include "serial/mux.h"

#define INPUT_BYTES_MAX 4096
#define STEPS 16 /* enough to fill a window */

static uint8_t filler[CG_FRAME_PAYLOAD_MAX], wire[CG_FRAME_WIRE_BYTES(CG_FRAME_PAYLOAD_MAX)];
static int agent = -1; /* the far end of the guest's latest session */

static void open_pair(int ends[2]) {
    fuzz_require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
}

static int open_session(void) {
    int ends[2];
    open_pair(ends);
    cc_fd_close(agent);
    agent = ends[0];
    return ends[1];
}

static void step(struct cg_mux *mux) {
    struct pollfd polled[CG_MUX_POLL_MAX];
    size_t count = cg_mux_prepare(mux, polled);
    fuzz_require(poll(polled, count, 0) >= 0 && cg_mux_step(mux, polled, count));
}

static void run(struct cg_mux *host, struct cg_mux *guest) {
    for (int i = 0; i < STEPS; i++) {
        step(host);
        step(guest);
    }
}

static int connect_client(struct cg_mux *host, struct cg_mux *guest) {
    int ends[2];
    run(host, guest);
    fuzz_require(cg_mux_can_open(host));
    open_pair(ends);
    cg_mux_open(host, ends[1]);
    run(host, guest);
    return ends[0];
}

/* The input as frames of the current epoch, two bytes for each, then as it is, then in a frame that is cut. */
static void inject(int port, struct cg_mux *reader, const uint8_t *data, size_t size) {
    struct cg_frame_header header = {.epoch = 2, .session = CG_MUX_SESSIONS_MAX};
    struct fuzz_dice dice = fuzz_dice_of(data, size);
    for (size_t i = 0; i + 1 < MIN(size, 64); i += 2) {
        header.type = data[i] % 8;
        header.session = CG_MUX_SESSIONS_MAX + data[i] / 128;
        header.value = data[i + 1] * 125U;
        send(port, wire, cg_frame_encode(wire, &header, filler, header.value), 0);
        step(reader);
    }
    send(port, data, size, 0);
    send(port, wire, fuzz_roll(&dice, cg_frame_encode(wire, &header, data, size)), 0);
    step(reader);
}

static void expect_bytes(int fd, const uint8_t *data, size_t size) {
    fuzz_require(read(fd, wire, sizeof wire) == (ssize_t)size && memcmp(wire, data, size) == 0);
}

static void check_sessions(struct cg_mux *host, struct cg_mux *guest, const uint8_t *data, size_t size) {
    int stalled cc_cleanup(cc_fd_close_p) = connect_client(host, guest);
    ssize_t pending = 0, got;
    for (; (got = send(agent, filler, sizeof filler, 0)) > 0; pending += got) {
        step(guest);
        step(host);
    }
    int client cc_cleanup(cc_fd_close_p) = connect_client(host, guest); /* closes the first one's agent */
    send(client, data, size, 0);
    send(agent, data, size, 0);
    run(host, guest);
    expect_bytes(agent, data, size);
    expect_bytes(client, data, size);
    for (; (got = read(stalled, wire, sizeof wire)) != 0; pending -= MAX(got, 0)) {
        step(host);
        step(guest);
    }
    fuzz_require(pending == 0);
}

static size_t count_frames(const uint8_t *end, size_t step, const uint8_t *payload, size_t payload_bytes) {
    static struct cg_frame_decoder decoder;
    size_t count = 0, bytes;
    for (const uint8_t *at = wire; at < end;) {
        if (!cg_frame_decode(&decoder, &at, at + MIN(step, (size_t)(end - at)), &bytes))
            continue;
        fuzz_require(bytes == payload_bytes && memcmp(decoder.frame.payload, payload, bytes) == 0);
        count++;
    }
    return count;
}

/* However the stream is split, the largest frame that ends with the input arrives, and one more byte drops it. */
static void check_largest_frame(const uint8_t *data, size_t size) {
    static uint8_t payload[CG_FRAME_PAYLOAD_MAX + 1];
    const struct cg_frame_header header = {0};
    const size_t steps[] = {1, 1 + data[0] * (size_t)16, sizeof wire};
    memset(payload, 0, sizeof payload);
    memcpy(payload + sizeof payload - size, data, size);
    for (size_t i = 0; i < sizeof steps / sizeof *steps; i++) {
        for (size_t skipped = 0; skipped <= 1; skipped++) {
            const uint8_t *end = wire + cg_frame_encode(wire, &header, payload + skipped, sizeof payload - skipped);
            fuzz_require(count_frames(end, steps[i], payload + 1, CG_FRAME_PAYLOAD_MAX) == skipped);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int port[2];
    if (size == 0 || size > INPUT_BYTES_MAX)
        return 0;
    check_largest_frame(data, size);
    open_pair(port);
    struct cg_mux *host = cg_mux_new_host(port[0], 1), *guest = cg_mux_new_guest(port[1], open_session);
    int earlier = connect_client(host, guest);
    send(agent, "of the source", 13, 0);
    inject(port[1], host, data, size);
    inject(port[0], guest, data, size);
    cg_mux_free(host);
    host = cg_mux_new_host(port[0], UINT64_C(0xFF00FF01FF02FFFF));
    check_sessions(host, guest, data, size);
    cg_mux_free(host);
    cg_mux_free(guest);
    close(earlier);
    close(port[0]);
    close(port[1]);
    return 0;
}
