#include "dns/forwarder.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <utlist.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "dns/resolver.h"
#include "dns/stream.h"

#define ACCEPT_RETRY_MS 100
#define DRAIN_POLL_MS 5

struct job {
    struct vk_dns *dns;
    struct vk_dns_client *client;
    struct cc_fiber *fiber;
    int connection; /* -1 unless TCP */
    struct sockaddr_in peer;
    struct in_addr local;
    size_t datagram_bytes;
    uint8_t datagram[VK_DNS_UDP_BYTES_MAX];
    struct job *prev, *next;
};

struct vk_dns {
    struct vk_dns_resolver resolver;
    int udp, tcp;
    struct cc_fiber *receiver, *acceptor;
    struct job *jobs;
    size_t job_count;
    bool is_stopping;
};

union packet_info {
    char bytes[CMSG_SPACE(sizeof(struct in_pktinfo))];
    struct cmsghdr header;
};

static bool start_job(const struct job *draft, cc_fiber_fn run) {
    struct vk_dns *dns = draft->dns;
    struct job *job = CC_NEW(struct job);

    *job = *draft;
    job->fiber = cc_fiber_start(dns->resolver.clients.loop, "dns query", run, job);
    if (!job->fiber) {
        free(job);
        return false;
    }
    DL_APPEND(dns->jobs, job);
    dns->job_count++;
    job->client->jobs++;
    return true;
}

static void end_job(struct job *job) {
    DL_DELETE(job->dns->jobs, job);
    job->dns->job_count--;
    job->client->jobs--;
    cc_fd_close(job->connection);
    cc_fiber_detach(job->fiber);
    free(job);
}

/* NULL when the peer is no guest, or is over a limit. */
static struct vk_dns_client *admit(struct vk_dns *dns, const struct sockaddr_in *peer) {
    struct vk_dns_client *client = vk_dns_clients_find(&dns->resolver.clients, ntohl(peer->sin_addr.s_addr));
    size_t limit = dns->job_count < VK_DNS_SHARED_JOBS_MAX ? VK_DNS_GUEST_JOBS_MAX : VK_DNS_GUEST_JOBS_RESERVED;

    return client && client->jobs < limit && vk_dns_client_may_query(client) ? client : NULL;
}

static struct vk_dns_client *current_client(const struct job *job) {
    return vk_dns_clients_find(&job->dns->resolver.clients, job->client->source);
}

/* Initializes *ret. False when there is nothing to send. */
CC_YIELDS static bool respond(const struct job *job, const void *bytes, size_t count, struct cc_buf *ret) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct vk_dns_client *client = current_client(job);
    struct vk_dns_query query;

    if (!client || !vk_dns_query_parse(bytes, count, &arena, &query))
        return false;
    struct vk_dns_response response = vk_dns_resolve(&job->dns->resolver, client, &query, &arena);
    cc_buf_init(ret, job->connection < 0 ? query.udp_bytes : VK_DNS_TCP_BYTES_MAX);
    vk_dns_response_write(&query, &response, ret);
    return true;
}

static struct msghdr message_of(struct job *job, struct iovec *data, union packet_info *info) {
    return (struct msghdr){.msg_name = &job->peer,
                           .msg_namelen = sizeof job->peer,
                           .msg_iov = data,
                           .msg_iovlen = 1,
                           .msg_control = info,
                           .msg_controllen = sizeof *info};
}

/* The kernel reverses the redirect only for a response from the address at which the query arrived. */
static void send_datagram(struct job *job, const struct cc_buf *response) {
    struct in_pktinfo source = {.ipi_spec_dst = job->local};
    struct iovec data = {response->data, response->len};
    union packet_info info = {0};
    struct msghdr message = message_of(job, &data, &info);

    info.header.cmsg_level = IPPROTO_IP;
    info.header.cmsg_type = IP_PKTINFO;
    info.header.cmsg_len = CMSG_LEN(sizeof source);
    memcpy(info.bytes + CMSG_LEN(0), &source, sizeof source);
    (void)sendmsg(job->dns->udp, &message, 0); /* the guest repeats a query that gets no response */
}

CC_YIELDS static void serve_datagram(void *arg) {
    struct job *job = arg;
    struct cc_buf response cc_cleanup(cc_buf_done) = {0};

    if (respond(job, job->datagram, job->datagram_bytes, &response))
        send_datagram(job, &response);
    end_job(job);
}

/* False when no datagram is waiting. */
static bool receive_datagram(struct vk_dns *dns) {
    struct job draft = {.dns = dns, .connection = -1};
    struct iovec data = {draft.datagram, sizeof draft.datagram};
    union packet_info info = {0};
    struct msghdr message = message_of(&draft, &data, &info);
    struct in_pktinfo destination;
    ssize_t count = recvmsg(dns->udp, &message, 0);

    if (count < 0)
        return false;
    memcpy(&destination, info.bytes + CMSG_LEN(0), sizeof destination);
    draft.local = destination.ipi_addr;
    draft.datagram_bytes = (size_t)count;
    draft.client = admit(dns, &draft.peer);
    if (draft.client)
        start_job(&draft, serve_datagram);
    return true;
}

CC_YIELDS static void receive_datagrams(void *arg) {
    struct vk_dns *dns = arg;

    for (int rc = 0; rc == 0;)
        rc = receive_datagram(dns) ? cc_yield_if_due(NULL) : cc_io_wait(dns->udp, CC_IO_READ, NULL);
}

CC_YIELDS static bool serve_stream_query(const struct job *job) {
    CC_DEADLINE_MS(VK_DNS_TCP_QUERY_MS);
    struct cc_buf query cc_cleanup(cc_buf_done), response cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&query, VK_DNS_UDP_BYTES_MAX);
    return vk_dns_stream_read(job->connection, &query, NULL) == 0 && respond(job, query.data, query.len, &response) &&
           vk_dns_stream_write(job->connection, &response, NULL) == 0;
}

CC_YIELDS static void serve_connection(void *arg) {
    struct job *job = arg;

    for (bool is_open = true; is_open;)
        is_open = serve_stream_query(job) && !job->dns->is_stopping && vk_dns_client_may_query(job->client);
    end_job(job);
}

CC_YIELDS static void accept_connections(void *arg) {
    struct vk_dns *dns = arg;

    while (cc_io_wait(dns->tcp, CC_IO_READ, NULL) == 0) {
        struct job draft = {.dns = dns};
        socklen_t bytes = sizeof draft.peer;
        draft.connection = accept4(dns->tcp, (struct sockaddr *)&draft.peer, &bytes, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (draft.connection >= 0) {
            draft.client = admit(dns, &draft.peer);
            if (!draft.client || !start_job(&draft, serve_connection))
                cc_fd_close(draft.connection);
        } else if (errno != EAGAIN && errno != ECONNABORTED) {
            cc_ignore(cc_sleep_ms(ACCEPT_RETRY_MS, NULL), "the next wait sees a cancellation too");
        }
    }
}

CC_YIELDS static void refresh_names(void *arg) {
    struct job *job = arg;

    while (!job->dns->is_stopping) {
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        struct vk_dns_client *client = current_client(job);
        if (!client || !client->list || !client->guest.may_reach_public || client->refreshed >= client->list->count)
            break;
        struct vk_dns_query query = {.name = cc_arena_strdup(&arena, client->list->domains[client->refreshed++].name),
                                     .type = ns_t_a};
        if (query.name[0] != '*')
            vk_dns_resolve(&job->dns->resolver, client, &query, &arena);
    }
    job->client->is_refreshing = false;
    end_job(job);
}

void vk_dns_refresh(struct vk_dns *dns, uint32_t source) {
    struct vk_dns_client *client = dns ? vk_dns_clients_find(&dns->resolver.clients, source) : NULL;

    if (!client)
        return;
    client->refreshed = 0;
    if (!client->is_refreshing)
        client->is_refreshing = start_job(&(struct job){.dns = dns, .client = client, .connection = -1}, refresh_names);
}

void vk_dns_report_denial(struct vk_dns *dns, uint32_t source, const char *message) {
    struct vk_dns_client *client = dns ? vk_dns_clients_find(&dns->resolver.clients, source) : NULL;

    /* Event EgressDenied (Warning, Pod): A guest asked for a name that its domain list or its policies deny, or sent
     * such a name in TLS or HTTP. */
    if (client)
        vk_dns_client_warn(&dns->resolver.clients, client, "EgressDenied", "%s", message);
}

struct vk_dns *vk_dns_start(const struct vk_dns_options *options) {
    struct vk_dns *dns = CC_NEW(struct vk_dns);

    dns->resolver = (struct vk_dns_resolver){
        .clients = {.loop = options->loop, .guests = options->guests, .events = options->events},
        .servers = options->servers,
        .cluster.servers = &options->servers->cluster,
        .others.servers = &options->servers->others,
    };
    dns->udp = options->sockets.udp;
    dns->tcp = options->sockets.tcp;
    dns->receiver = cc_fiber_start(options->loop, "dns udp", receive_datagrams, dns);
    dns->acceptor = cc_fiber_start(options->loop, "dns tcp", accept_connections, dns);
    return dns;
}

/* No other process can respond to a query that this one has read. */
CC_YIELDS static void drain(const struct vk_dns *dns) {
    CC_SHIELD_MS(VK_DNS_DRAIN_MS);

    for (int rc = 0; rc == 0 && dns->jobs;)
        rc = cc_sleep_ms(DRAIN_POLL_MS, NULL);
}

void vk_dns_free(struct vk_dns *dns) {
    if (!dns)
        return;
    dns->is_stopping = true;
    cc_fiber_join_p(&dns->receiver);
    cc_fiber_join_p(&dns->acceptor);
    drain(dns);
    while (dns->jobs) {
        struct cc_fiber *fiber = cc_take(dns->jobs->fiber);
        cc_fiber_join_p(&fiber);
    }
    vk_dns_clients_done(&dns->resolver.clients);
    free(dns);
}
