#include "service/service.h"

#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "service/connection.h"
#include "system/io.h"

#define BACKLOG_BYTES_MAX ((size_t)1 << 20)
#define ACCEPT_RETRY_MS 10

struct session {
    struct session *next;
    int control, streams[2];
    bool has_message, is_ready[2];
    int64_t deadline_ms;
    struct cg_connection connection;
};
union rights {
    char space[CMSG_SPACE(2 * sizeof(int))];
    struct cmsghdr header;
};

static struct msghdr message_of(union rights *rights) {
    static char byte;
    static struct iovec data = {&byte, 1};

    return (struct msghdr){.msg_iov = &data, .msg_iovlen = 1, .msg_control = rights, .msg_controllen = sizeof *rights};
}

bool cg_service_hand_over(int connection) {
    static const int streams[] = {STDIN_FILENO, STDOUT_FILENO};
    union rights rights = {0};
    struct msghdr message = message_of(&rights);

    rights.header =
        (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof streams), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(&rights.header), streams, sizeof streams);
    return sendmsg(connection, &message, 0) == 1;
}

static bool take_streams(struct session *session) {
    union rights rights = {0};
    struct msghdr message = message_of(&rights);

    if (session->streams[0] >= 0 || recvmsg(session->control, &message, MSG_CMSG_CLOEXEC) != 1 ||
        rights.header.cmsg_len != CMSG_LEN(sizeof session->streams))
        return false;
    memcpy(session->streams, CMSG_DATA(&rights.header), sizeof session->streams);
    for (int i = 0; i < 2; i++) {
        fcntl(session->streams[i], F_SETFL, O_NONBLOCK);
        fcntl(session->streams[i], F_SETPIPE_SZ, (int)CG_BATCH_BYTES);
    }
    return true;
}

static void watch(struct session *session, struct cg_waits *waits) {
    cg_connection_report(&session->connection);
    size_t backlog = cg_buffer_length(&session->connection.unsent);

    cg_waits_add(waits, session->control, POLLIN, &session->has_message);
    cg_waits_add(waits, backlog < BACKLOG_BYTES_MAX ? session->streams[0] : -1, POLLIN, &session->is_ready[0]);
    cg_waits_add(waits, backlog > 0 ? session->streams[1] : -1, POLLOUT, &session->is_ready[1]);
    cg_waits_until(waits, session->deadline_ms);
}

/* Returns false at the session's end. */
static bool step(struct session *session) {
    struct cg_connection *connection = &session->connection;

    if (session->is_ready[0]) {
        session->deadline_ms = cg_now_ms() + CG_SILENCE_MS;
        if (cg_buffer_fill(&connection->received, session->streams[0], CG_BATCH_BYTES) < 0)
            return false;
    }
    if (session->is_ready[1] && !cg_buffer_flush(&connection->unsent, session->streams[1]))
        return false;
    return cg_connection_serve(connection) && (!session->has_message || take_streams(session)) &&
           cg_now_ms() < session->deadline_ms;
}

/* Returns how many are left. */
static size_t step_all(struct session **at) {
    size_t count = 0;

    for (struct session *session; (session = *at);) {
        if (step(session)) {
            at = &session->next;
            count++;
            continue;
        }
        *at = session->next;
        cg_connection_done(&session->connection);
        cg_close(&session->streams[0]);
        cg_close(&session->streams[1]);
        cg_close(&session->control);
        free(session);
    }
    return count;
}

static void accept_session(int listener, struct cg_ledger *ledger, struct session **sessions) {
    struct session session = {.next = *sessions,
                              .control = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK),
                              .streams = {-1, -1},
                              .deadline_ms = cg_now_ms() + CG_SILENCE_MS,
                              .connection.ledger = ledger};

    if (session.control < 0)
        cg_pause_ms(ACCEPT_RETRY_MS);
    else
        *sessions = memcpy(cg_resize(NULL, sizeof session), &session, sizeof session);
}

void cg_service_run(const struct cg_guest *guest, int listener) {
    static struct cg_ledger ledger;
    struct session *sessions = NULL;
    struct cg_waits waits = {0};
    bool has_caller;

    ledger.guest = guest;
    ledger.start = cg_job_start;
    for (size_t count = 0;; count = step_all(&sessions)) {
        for (struct session *session = sessions; session; session = session->next)
            watch(session, &waits);
        cg_ledger_watch(&ledger, &waits);
        cg_waits_add(&waits, count < CG_SESSIONS_MAX ? listener : -1, POLLIN, &has_caller);
        cg_waits_run(&waits);
        for (struct cg_job *job = ledger.jobs; job; job = job->next)
            cg_job_step(guest, job);
        if (has_caller)
            accept_session(listener, &ledger, &sessions);
    }
}
