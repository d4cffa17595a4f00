#include "dns/stream.h"

#include <arpa/inet.h>

#include "aio/io.h"

CC_YIELDS static int read_exactly(int fd, void *bytes, size_t count, struct cc_err *err) {
    for (size_t used = 0, got = 0; used < count; used += got) {
        int rc = cc_io_read(fd, (char *)bytes + used, count - used, &got, err);
        if (rc != 0)
            return rc;
        if (got == 0)
            return cc_err_set(err, CC_UNAVAILABLE, "the connection was closed");
    }
    return 0;
}

int vk_dns_stream_read(int fd, struct cc_buf *into, struct cc_err *err) {
    uint16_t length = 0;
    int rc = read_exactly(fd, &length, sizeof length, err);

    if (rc != 0)
        return rc;
    char *space = cc_buf_reserve(into, ntohs(length));
    if (!space)
        return cc_err_set(err, CC_LIMIT, "the message has more than %zu bytes", into->limit);
    rc = read_exactly(fd, space, ntohs(length), err);
    if (rc == 0)
        cc_buf_commit(into, ntohs(length));
    return rc;
}

int vk_dns_stream_write(int fd, const struct cc_buf *message, struct cc_err *err) {
    uint16_t length = htons((uint16_t)message->len);
    struct cc_buf frame cc_cleanup(cc_buf_done);

    cc_buf_init(&frame, sizeof length + message->len);
    cc_buf_append(&frame, &length, sizeof length);
    cc_buf_append(&frame, message->data, message->len);
    return cc_io_write_all(fd, frame.data, frame.len, err);
}
