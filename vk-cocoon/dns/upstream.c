#include "dns/upstream.h"

#include <arpa/inet.h>
#include <errno.h>
#include <sys/random.h>
#include <sys/socket.h>

#include "aio/io.h"
#include "base/file.h"
#include "dns/stream.h"

struct exchange {
    struct sockaddr_in server;
    struct vk_dns_query query;
    const struct cc_buf *request;
    struct cc_arena *arena;
};

/* A socket for each query, so that its source port is random. The caller closes it, also after an error. */
static int connect_to(const struct sockaddr_in *server, int kind, int *ret, struct cc_err *err) {
    *ret = socket(AF_INET, kind | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (*ret < 0 || (connect(*ret, (const struct sockaddr *)server, sizeof *server) != 0 && errno != EINPROGRESS))
        return cc_err_errno(err, errno, "connect");
    return 0;
}

static int parse(const struct exchange *exchange, const void *bytes, size_t count, struct vk_dns_response *ret,
                 struct cc_err *err) {
    if (!vk_dns_response_parse(bytes, count, &exchange->query, exchange->arena, ret))
        return cc_err_set(err, CC_PROTOCOL, "the response is malformed or does not match the query");
    return 0;
}

CC_YIELDS static int ask_udp(const struct exchange *exchange, struct vk_dns_response *ret, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = -1;
    uint8_t bytes[VK_DNS_UDP_BYTES_MAX];
    size_t count = 0;
    int rc = connect_to(&exchange->server, SOCK_DGRAM, &fd, err);

    if (rc == 0)
        rc = cc_io_write_all(fd, exchange->request->data, exchange->request->len, err);
    if (rc == 0)
        rc = cc_io_read(fd, bytes, sizeof bytes, &count, err);
    return rc != 0 ? rc : parse(exchange, bytes, count, ret, err);
}

CC_YIELDS static int ask_tcp(const struct exchange *exchange, struct vk_dns_response *ret, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = -1;
    struct cc_buf message cc_cleanup(cc_buf_done);

    cc_buf_init(&message, VK_DNS_TCP_BYTES_MAX);
    int rc = connect_to(&exchange->server, SOCK_STREAM, &fd, err);
    if (rc == 0)
        rc = vk_dns_stream_write(fd, exchange->request, err);
    if (rc == 0)
        rc = vk_dns_stream_read(fd, &message, err);
    return rc != 0 ? rc : parse(exchange, message.data, message.len, ret, err);
}

CC_YIELDS static int attempt(const struct exchange *exchange, struct vk_dns_response *ret, struct cc_err *err) {
    CC_DEADLINE_MS(VK_DNS_ATTEMPT_MS);
    int rc = ask_udp(exchange, ret, err);

    if (rc == 0 && ret->is_truncated)
        rc = ask_tcp(exchange, ret, err);
    if (rc == CC_TIMEOUT)
        return cc_err_set(err, CC_TIMEOUT, "no response within %d ms", VK_DNS_ATTEMPT_MS);
    if (rc == 0 && (ret->is_truncated || (ret->code != ns_r_noerror && ret->code != ns_r_nxdomain)))
        return cc_err_set(err, CC_PROTOCOL, "the query failed with response code %d", ret->code);
    return rc;
}

int vk_dns_upstream_ask(struct vk_dns_upstream *upstream, const char *name, uint16_t type, struct cc_arena *arena,
                        struct vk_dns_response *ret, struct cc_err *err) {
    struct cc_buf request cc_cleanup(cc_buf_done);
    struct exchange exchange = {{.sin_family = AF_INET}, {.name = name, .type = type}, &request, arena};
    char address[INET_ADDRSTRLEN];
    size_t index = upstream->preferred;
    int rc = 0;

    cc_buf_init(&request, NS_PACKETSZ);
    *ret = (struct vk_dns_response){.code = ns_r_nxdomain};
    if (upstream->servers->count == 0)
        return cc_err_set(err, CC_UNAVAILABLE, "the node has no IPv4 DNS server; set VK_GUEST_DNS_UPSTREAMS");
    if (getrandom(&exchange.query.id, sizeof exchange.query.id, 0) < 0)
        return cc_err_errno(err, errno, "getrandom");
    if (!vk_dns_query_write(&exchange.query, &request))
        return 0; /* a name that is too long does not exist */
    for (int i = 0; i < VK_DNS_ATTEMPTS; i++) {
        const struct vk_destination *server = &upstream->servers->items[index % upstream->servers->count];
        exchange.server.sin_addr.s_addr = htonl(server->first);
        exchange.server.sin_port = htons(server->port ? server->port : NS_DEFAULTPORT);
        rc = attempt(&exchange, ret, err);
        if (rc == 0 || rc == CC_CANCELED)
            return rc;
        upstream->preferred = index = (index + 1) % upstream->servers->count;
    }
    cc_err_wrap(err, "DNS server %s", inet_ntop(AF_INET, &exchange.server.sin_addr, address, sizeof address));
    return rc;
}
