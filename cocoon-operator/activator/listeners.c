#include "activator/listeners.h"

#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uthash.h>
#include <utlist.h>

#include "activator/sockets.h"
#include "aio/io.h"
#include "base/alloc.h"
#include "base/text.h"
#include "obs/log.h"
#include "service/ledger.h"

#define RESERVED_FDS 64 /* for the API server, probes and scrapes */
#define EVENTS_MAX 64
#define ACCEPTS_MAX 32 /* from one port, before the others have their turn */
#define ACCEPT_PAUSE_MS 100
#define LISTEN_RETRY_MS 5000

/* A set's status says that a holding port is for this port of its Service. */
struct claim {
    struct op_target *target;
    int32_t port, holding_port;
    struct claim *next; /* for the same holding port */
};

struct entry {
    char *uid;
    struct op_target *target;
    struct claim *claims;
    size_t claim_count;
    UT_hash_handle hh;
};

struct listener {
    struct claim *claims;
    int fd;
    bool is_open, has_failed;
};

struct op_listeners {
    struct cc_loop *loop;
    const struct op_cluster_view *view;
    const struct op_activator_options *options;
    struct op_connections *connections;
    struct entry *entries; /* by uid */
    int epoll;             /* one descriptor for all ports, so that they need no fiber each */
    size_t open_count, fd_limit;
    bool is_stopped;
    struct cc_timer retry;
    bool is_retry_due;
    struct listener ports[OP_HOLDING_PORT_COUNT];
};

/* --- ports -------------------------------------------------------------------------------------------------------- */

static struct listener *listener_of(struct op_listeners *all, int32_t holding_port) {
    return &all->ports[holding_port - OP_HOLDING_PORT_FIRST];
}

static size_t spare_fds(const struct op_listeners *all) {
    return all->fd_limit > all->open_count + RESERVED_FDS ? all->fd_limit - all->open_count - RESERVED_FDS : 0;
}

static int open_port(struct op_listeners *all, int32_t holding_port, int *ret, struct cc_err *err) {
    struct epoll_event event = {.events = EPOLLIN, .data.u32 = (uint32_t)holding_port};
    if (spare_fds(all) == 0)
        return cc_err_set(err, CC_LIMIT, "listen on port %d: raise the limit of %zu open files", (int)holding_port,
                          all->fd_limit);
    int rc = op_socket_listen(all->options->bind_address, holding_port, (int32_t)all->options->buffer_bytes, ret, err);
    if (rc == 0 && epoll_ctl(all->epoll, EPOLL_CTL_ADD, *ret, &event) != 0) {
        rc = cc_err_errno(err, errno, "watch port %d", (int)holding_port);
        close(*ret);
    }
    return rc;
}

/* A port is open while it is claimed. */
static void adjust_port(struct op_listeners *all, int32_t holding_port) {
    struct listener *listener = listener_of(all, holding_port);
    struct cc_err err = {0};

    if (listener->is_open == (listener->claims && !all->is_stopped))
        return;
    if (listener->is_open) {
        close(listener->fd);
        listener->is_open = false;
        all->open_count--;
        return;
    }
    listener->is_open = open_port(all, holding_port, &listener->fd, &err) == 0;
    all->open_count += listener->is_open;
    if (!listener->is_open && !listener->has_failed)
        cc_log_error("connections to a CocoonSet cannot be held", CC_KV("error", err.msg));
    listener->has_failed = !listener->is_open;
    if (listener->has_failed && !all->is_retry_due) {
        all->is_retry_due = true;
        cc_timer_start(all->loop, &all->retry, cc_mono_add_ms(cc_loop_now_mono(all->loop), LISTEN_RETRY_MS));
    }
}

static void adjust_ports(struct op_listeners *all) {
    for (int32_t i = 0; i < OP_HOLDING_PORT_COUNT; i++)
        adjust_port(all, OP_HOLDING_PORT_FIRST + i);
}

static void on_retry(struct cc_timer *timer) {
    struct op_listeners *all = cc_container_of(timer, struct op_listeners, retry);
    all->is_retry_due = false;
    adjust_ports(all);
}

static void stop(struct op_listeners *all) {
    all->is_stopped = true;
    cc_timer_stop(all->loop, &all->retry);
    adjust_ports(all);
}

/* --- sets --------------------------------------------------------------------------------------------------------- */

/* The new claims come first, so that a port which stays is never closed. set: NULL = none. */
static void replace_claims(struct op_listeners *all, struct entry *entry, const struct cc_cocoonset *set) {
    struct claim *old cc_cleanup(cc_free_p) = entry->claims;
    size_t old_count = entry->claim_count, count = set ? set->service.port_count : 0;

    entry->claims = count > 0 ? cc_xcalloc(count, sizeof *entry->claims) : NULL;
    entry->claim_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct cc_service_port *port = &set->service.ports[i];
        if (!op_is_holding_port(port->holding_port))
            continue;
        struct claim *claim = &entry->claims[entry->claim_count++];
        *claim = (struct claim){.target = entry->target, .port = port->port, .holding_port = port->holding_port};
        LL_PREPEND(listener_of(all, claim->holding_port)->claims, claim);
        adjust_port(all, claim->holding_port);
    }
    for (size_t i = 0; i < old_count; i++) {
        LL_DELETE(listener_of(all, old[i].holding_port)->claims, &old[i]);
        adjust_port(all, old[i].holding_port);
    }
}

static struct entry *find_entry(const struct op_listeners *all, const char *uid) {
    struct entry *entry = NULL;
    HASH_FIND_STR(all->entries, uid, entry);
    return entry;
}

static void free_entry(struct op_listeners *all, struct entry *entry) {
    replace_claims(all, entry, NULL);
    op_target_update(entry->target, NULL);
    op_target_unref(entry->target);
    free(entry->uid);
    free(entry);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after,
                               bool initial CC_UNUSED) {
    struct op_listeners *all = ctx;
    struct entry *entry = before ? find_entry(all, before->meta.uid) : NULL;

    if (entry && (!after || !cc_text_equal(after->meta.uid, entry->uid))) {
        HASH_DEL(all->entries, entry);
        free_entry(all, cc_take(entry));
    }
    if (!after)
        return;
    if (!entry) {
        entry = CC_NEW(struct entry);
        entry->uid = cc_xstrdup(after->meta.uid);
        entry->target = op_target_new(all->view);
        HASH_ADD_KEYPTR(hh, all->entries, entry->uid, strlen(entry->uid), entry);
    }
    replace_claims(all, entry, cc_cocoonset_of(after));
    op_target_update(entry->target, cc_cocoonset_of(after));
}

CC_NO_YIELD static void on_main(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                bool initial CC_UNUSED) {
    const struct cc_owner_reference *owner = cc_object_controller(&(after ? after : before)->meta);
    struct entry *entry = owner ? find_entry(ctx, owner->uid) : NULL;
    if (entry)
        op_target_update(entry->target, entry->target->set);
}

/* --- accepting ---------------------------------------------------------------------------------------------------- */

/* Returns the errno of a shortage of descriptors or memory, or 0. */
static int accept_some(struct op_listeners *all, const struct listener *listener) {
    const struct claim *claim = listener->claims;
    /* Two sets claim one port when a status was restored from a backup, until the operator has corrected it. An old
     * cache may not know that the port has changed hands. */
    bool is_certain = !claim->next && cc_cache_is_current(all->view->sets);

    for (int i = 0; i < ACCEPTS_MAX; i++) {
        int fd = accept4(listener->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0)
            return errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM ? errno : 0;
        op_connections_add(all->connections, fd, is_certain ? claim->target : NULL, claim->port, spare_fds(all));
    }
    return 0;
}

int op_listeners_run(struct op_listeners *all, struct cc_err *err) {
    int rc;
    while ((rc = cc_io_wait(all->epoll, CC_IO_READ, err)) == 0) {
        struct epoll_event events[EVENTS_MAX];
        int count = epoll_wait(all->epoll, events, EVENTS_MAX, 0), shortage = 0;
        for (int i = 0; i < count && shortage == 0; i++)
            shortage = accept_some(all, listener_of(all, (int32_t)events[i].data.u32));
        if (shortage != 0) {
            cc_log_warn("cannot accept a connection", CC_KV("error", strerror(shortage)));
            cc_ignore(cc_sleep_ms(ACCEPT_PAUSE_MS, NULL), "the next wait fails too");
        }
    }
    stop(all);
    return rc;
}

/* --- life --------------------------------------------------------------------------------------------------------- */

int op_listeners_new(struct cc_loop *loop, const struct op_cluster_view *view,
                     const struct op_activator_options *options, struct op_connections *connections,
                     struct op_listeners **ret, struct cc_err *err) {
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return cc_err_errno(err, errno, "read the limit of open files");
    if (setrlimit(RLIMIT_NOFILE, &(struct rlimit){limit.rlim_max, limit.rlim_max}) == 0)
        limit.rlim_cur = limit.rlim_max;
    int epoll = epoll_create1(EPOLL_CLOEXEC);
    if (epoll < 0)
        return cc_err_errno(err, errno, "create an epoll instance");
    struct op_listeners *all = CC_NEW(struct op_listeners);
    all->loop = loop;
    all->view = view;
    all->options = options;
    all->connections = connections;
    all->epoll = epoll;
    all->fd_limit = (size_t)limit.rlim_cur;
    all->retry.fire = on_retry;
    cc_cache_add_handler(view->sets, on_set, all);
    cc_cache_add_handler(view->mains, on_main, all);
    *ret = all;
    return 0;
}

void op_listeners_free(struct op_listeners *all) {
    if (!all)
        return;
    struct entry *entry = all->entries;
    stop(all);
    HASH_CLEAR(hh, all->entries);
    while (entry) {
        struct entry *next = entry->hh.next;
        free_entry(all, entry);
        entry = next;
    }
    close(all->epoll);
    free(all);
}
