#include "http/tls_turns.h"

#include <string.h>
#include <sys/socket.h>

#include "aio/sync.h"

#define ADDRESS_QUEUES 251
#define MAPPED_PREFIX_BYTES 12

/* One for the process, like the state that they protect. A stranger locks its address's queue, then `strangers`. */
static struct cc_mutex computing, strangers, address_queues[ADDRESS_QUEUES];
static struct in6_addr trusted[CC_TLS_TRUSTED_ADDRESSES_MAX];
static size_t trusted_count; /* ever added */

struct in6_addr cc_tls_turns_address(int fd) {
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } peer = {.v6 = {}};
    struct in6_addr address = {};

    if (getpeername(fd, &peer.any, &(socklen_t){sizeof peer}) != 0)
        return address;
    if (peer.any.sa_family == AF_INET) {
        address.s6_addr[MAPPED_PREFIX_BYTES - 2] = address.s6_addr[MAPPED_PREFIX_BYTES - 1] = UINT8_MAX;
        memcpy(&address.s6_addr[MAPPED_PREFIX_BYTES], &peer.v4.sin_addr, sizeof peer.v4.sin_addr);
    }
    return peer.any.sa_family == AF_INET6 ? peer.v6.sin6_addr : address;
}

static bool is_trusted(struct in6_addr address) {
    for (size_t i = 0; i < trusted_count && i < CC_TLS_TRUSTED_ADDRESSES_MAX; i++) {
        if (IN6_ARE_ADDR_EQUAL(&trusted[i], &address))
            return true;
    }
    return false;
}

void cc_tls_turns_trust(struct in6_addr address) {
    if (!is_trusted(address))
        trusted[trusted_count++ % CC_TLS_TRUSTED_ADDRESSES_MAX] = address;
}

static struct cc_mutex *queue_of(struct in6_addr address) {
    size_t index = 0;

    for (size_t i = 0; i < sizeof address; i++)
        index = (index << 8 | address.s6_addr[i]) % ADDRESS_QUEUES;
    return &address_queues[index];
}

int cc_tls_turns_work(struct in6_addr address, cc_work_fn fn, void *arg, struct cc_err *err) {
    struct cc_mutex *const locks[] = {queue_of(address), &strangers, &computing};
    const size_t first = is_trusted(address) ? CC_ARRAY_LENGTH(locks) - 1 : 0;
    size_t next = first;
    int rc = 0;

    while (next < CC_ARRAY_LENGTH(locks) && (rc = cc_mutex_lock(locks[next], err)) == 0)
        next++;
    if (rc == 0)
        rc = cc_work(fn, arg, err);
    while (next > first)
        cc_mutex_unlock(locks[--next]);
    return rc;
}

void cc_tls_turns_between(CC_NO_YIELD void (*fn)(void *arg), void *arg) {
    CC_SHIELD_MS(INT64_MAX);

    cc_ignore(cc_mutex_lock(&computing, nullptr), "a shielded wait without a deadline cannot fail");
    fn(arg);
    cc_mutex_unlock(&computing);
}
