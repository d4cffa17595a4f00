#include "activator/relay.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "aio/io.h"
#include "base/alloc.h"

struct direction {
    int from, to;
    size_t begin, end; /* of the bytes that are still to be sent */
    bool has_ended, has_sent;
    char bytes[OP_RELAY_BUFFER_BYTES];
};

static bool would_block(void) {
    return errno == EAGAIN || errno == EINTR;
}

/* One read and one write at most. Returns the errno of a failed read, or 0. */
static int move(struct direction *direction) {
    if (direction->begin == direction->end) {
        ssize_t count = recv(direction->from, direction->bytes, sizeof direction->bytes, 0);
        if (count < 0)
            return would_block() ? 0 : errno;
        direction->begin = 0;
        direction->end = (size_t)count;
        if (count == 0) {
            direction->has_ended = true;
            shutdown(direction->to, SHUT_WR);
            return 0;
        }
    }
    ssize_t count =
        send(direction->to, direction->bytes + direction->begin, direction->end - direction->begin, MSG_NOSIGNAL);
    if (count > 0) {
        direction->begin += (size_t)count;
        direction->has_sent = true;
    }
    /* What that peer sent before it closed is still delivered, by the other direction. */
    direction->has_ended = count < 0 && !would_block();
    return 0;
}

static struct cc_io_poll poll_of(const struct direction *direction) {
    if (direction->has_ended)
        return (struct cc_io_poll){.fd = -1};
    return direction->begin == direction->end ? (struct cc_io_poll){.fd = direction->from, .want = CC_IO_READ}
                                              : (struct cc_io_poll){.fd = direction->to, .want = CC_IO_WRITE};
}

int op_relay(int client, int guest, void (*on_first_byte)(void *ctx), void *ctx, struct cc_err *err) {
    struct direction *both cc_cleanup(cc_free_p) = cc_xcalloc(2, sizeof *both);
    struct direction *down = &both[0], *up = &both[1];

    down->from = up->to = guest;
    down->to = up->from = client;
    while (!down->has_ended || !up->has_ended) {
        struct cc_io_poll polls[] = {poll_of(down), poll_of(up)};
        int rc = cc_io_wait_any(polls, CC_ARRAY_LENGTH(polls), err);
        if (rc != 0)
            return rc;
        for (size_t i = 0; i < CC_ARRAY_LENGTH(polls); i++) {
            int failure = polls[i].ready ? move(&both[i]) : 0;
            if (failure != 0)
                return cc_err_set(err, CC_UNAVAILABLE, "read from the %s: %s", &both[i] == up ? "client" : "guest",
                                  strerror(failure));
        }
        if (down->has_sent && on_first_byte) {
            on_first_byte(ctx);
            on_first_byte = NULL;
        }
    }
    return 0;
}
