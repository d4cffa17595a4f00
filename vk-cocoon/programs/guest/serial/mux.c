#include "serial/mux.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "serial/frame.h"

/* One turn of a session sends at most OPEN, CREDIT, a batch of DATA and CLOSE. */
#define BATCH_FRAMES 8
#define BATCH_BYTES (BATCH_FRAMES * CG_FRAME_PAYLOAD_MAX)
#define TURN_BYTES (BATCH_FRAMES * CG_FRAME_WIRE_BYTES(CG_FRAME_PAYLOAD_MAX) + 3 * CG_FRAME_WIRE_BYTES(0))
#define CREDIT_STEP_BYTES (CG_MUX_WINDOW_BYTES / 4)
#define READS_PER_STEP 16
/* The guest's driver returns at most one page for each vector of a read. */
#define PAGE_BYTES ((size_t)4096)
#define BATCH_PAGES (BATCH_BYTES / PAGE_BYTES)

struct session {
    uint64_t id; /* 0 = free; its slot is id % CG_MUX_SESSIONS_MAX */
    int fd;      /* -1: closed, and CLOSE is not sent yet */
    bool needs_open, is_closed_by_peer;
    size_t credit;    /* bytes that may be sent */
    size_t delivered; /* bytes for which the peer has no new credit yet */
    uint8_t *backlog; /* received bytes that the socket did not take; NULL when there are none */
    size_t backlog_bytes;
};

struct cg_mux {
    int port;
    int (*open_session)(void); /* NULL on the host */
    uint64_t epoch, generation;
    bool is_ready;
    size_t slots; /* all from here on are free */
    size_t next_turn;
    size_t output_start, output_end;
    struct session sessions[CG_MUX_SESSIONS_MAX];
    struct cg_frame_decoder decoder;
    struct iovec pages[BATCH_PAGES]; /* of the batch */
    uint8_t batch[BATCH_BYTES];
    uint8_t output[TURN_BYTES + CG_FRAME_PAYLOAD_MAX];
};

static bool is_host(const struct cg_mux *mux) {
    return !mux->open_session;
}

static bool is_transient(ssize_t result) {
    return result < 0 && (errno == EAGAIN || errno == EINTR);
}

static bool has_output_space(const struct cg_mux *mux) {
    return sizeof mux->output - mux->output_end >= TURN_BYTES;
}

static void put_frame(struct cg_mux *mux, enum cg_frame_type type, uint64_t session, size_t value) {
    struct cg_frame_header header = {mux->epoch, session, type, (uint32_t)value};

    mux->output_end += cg_frame_encode(mux->output + mux->output_end, &header, mux->batch, 0);
}

static void put_batch(struct cg_mux *mux, uint64_t session, size_t bytes) {
    for (size_t at = 0; at < bytes; at += CG_FRAME_PAYLOAD_MAX) {
        struct cg_frame_header header = {mux->epoch, session, CG_FRAME_DATA,
                                         (uint32_t)MIN(bytes - at, CG_FRAME_PAYLOAD_MAX)};

        mux->output_end += cg_frame_encode(mux->output + mux->output_end, &header, mux->batch + at, header.value);
    }
}

static void close_socket(struct session *session) {
    if (session->id != 0 && session->fd >= 0)
        close(session->fd);
    free(session->backlog);
    *session = (struct session){.id = session->id, .fd = -1};
}

static void release(struct session *session) {
    close_socket(session);
    session->id = 0;
}

static void release_all(struct cg_mux *mux) {
    while (mux->slots > 0)
        release(&mux->sessions[--mux->slots]);
}

static void start_epoch(struct cg_mux *mux, uint64_t epoch, enum cg_frame_type announcement) {
    release_all(mux);
    mux->epoch = epoch;
    mux->is_ready = announcement == CG_FRAME_READY;
    mux->output_start = mux->output_end = 0;
    put_frame(mux, announcement, 0, 0);
}

static struct cg_mux *create(int port, int (*open_session)(void), uint64_t epoch) {
    struct cg_mux *mux = calloc(1, sizeof *mux);

    if (!mux)
        return NULL;
    mux->port = port;
    mux->open_session = open_session;
    for (size_t i = 0; i < BATCH_PAGES; i++)
        mux->pages[i] = (struct iovec){mux->batch + i * PAGE_BYTES, PAGE_BYTES};
    start_epoch(mux, epoch, is_host(mux) ? CG_FRAME_RESET : CG_FRAME_HELLO);
    return mux;
}

struct cg_mux *cg_mux_new_host(int port, uint64_t epoch) {
    return create(port, NULL, epoch);
}

struct cg_mux *cg_mux_new_guest(int port, int (*open_session)(void)) {
    return create(port, open_session, 0);
}

void cg_mux_free(struct cg_mux *mux) {
    release_all(mux);
    free(mux);
}

static void discard_whole_pages(uint8_t *bytes, size_t count) {
    size_t skipped = -(uintptr_t)bytes % PAGE_BYTES;

    madvise(bytes + skipped, (count - skipped) / PAGE_BYTES * PAGE_BYTES, MADV_DONTNEED);
}

void cg_mux_trim(struct cg_mux *mux) {
    if (mux->output_end > 0)
        return;
    discard_whole_pages(mux->batch, sizeof mux->batch);
    discard_whole_pages(mux->output, sizeof mux->output);
}

static void add_session(struct cg_mux *mux, uint64_t id, int fd) {
    size_t slot = id % CG_MUX_SESSIONS_MAX;

    release(&mux->sessions[slot]);
    mux->sessions[slot] =
        (struct session){.id = id, .fd = fd, .needs_open = is_host(mux), .credit = CG_MUX_WINDOW_BYTES};
    if (slot >= mux->slots)
        mux->slots = slot + 1;
}

static size_t free_slot(const struct cg_mux *mux) {
    size_t slot = 0;

    while (slot < mux->slots && mux->sessions[slot].id != 0)
        slot++;
    return slot;
}

bool cg_mux_can_open(const struct cg_mux *mux) {
    return mux->is_ready && free_slot(mux) < CG_MUX_SESSIONS_MAX;
}

void cg_mux_open(struct cg_mux *mux, int take_socket) {
    add_session(mux, ++mux->generation * CG_MUX_SESSIONS_MAX + free_slot(mux), take_socket);
}

/* Returns how many bytes are done with. A socket that no longer reads may still have output, so it stays open. */
static size_t deliver(struct session *session, const uint8_t *bytes, size_t count) {
    ssize_t sent = send(session->fd, bytes, count, MSG_DONTWAIT | MSG_NOSIGNAL);
    bool is_unwanted = sent < 0 && (errno == EPIPE || errno == ECONNRESET);
    size_t done = sent >= 0 ? (size_t)sent : is_unwanted ? count : 0;

    session->delivered += done;
    return done;
}

static void deliver_backlog(struct session *session) {
    size_t done = deliver(session, session->backlog, session->backlog_bytes);

    session->backlog_bytes -= done;
    memmove(session->backlog, session->backlog + done, session->backlog_bytes);
    if (session->backlog_bytes > 0)
        return;
    free(session->backlog);
    session->backlog = NULL;
    if (session->is_closed_by_peer)
        release(session);
}

/* False when the peer has exceeded its window, or there is no memory. */
static bool receive_data(struct session *session, const uint8_t *bytes, size_t count) {
    if (session->delivered + session->backlog_bytes + count > CG_MUX_WINDOW_BYTES)
        return false;
    size_t done = session->backlog ? 0 : deliver(session, bytes, count);

    if (done == count)
        return true;
    if (!session->backlog && !(session->backlog = malloc(CG_MUX_WINDOW_BYTES)))
        return false;
    memcpy(session->backlog + session->backlog_bytes, bytes + done, count - done);
    session->backlog_bytes += count - done;
    return true;
}

static void receive_for_session(struct cg_mux *mux, const struct cg_frame *frame, size_t payload_bytes) {
    const struct cg_frame_header *header = &frame->header;
    struct session *session = &mux->sessions[header->session % CG_MUX_SESSIONS_MAX];

    if (header->type == CG_FRAME_OPEN && !is_host(mux))
        add_session(mux, header->session, mux->open_session());
    if (session->id != header->session || session->fd < 0 || session->is_closed_by_peer)
        return;
    if (header->type == CG_FRAME_DATA && !receive_data(session, frame->payload, payload_bytes))
        close_socket(session);
    else if (header->type == CG_FRAME_CREDIT && header->value <= CG_MUX_WINDOW_BYTES - session->credit)
        session->credit += header->value;
    else if (header->type == CG_FRAME_CLOSE && is_host(mux) && session->backlog)
        session->is_closed_by_peer = true;
    else if (header->type == CG_FRAME_CLOSE)
        release(session);
}

static void receive(struct cg_mux *mux, const struct cg_frame *frame, size_t payload_bytes) {
    const struct cg_frame_header *header = &frame->header;

    if (header->type == CG_FRAME_HELLO && is_host(mux))
        start_epoch(mux, mux->epoch + 1, CG_FRAME_RESET);
    else if (header->type == CG_FRAME_RESET && !is_host(mux))
        start_epoch(mux, header->epoch, CG_FRAME_READY);
    else if (header->epoch == mux->epoch && header->type == CG_FRAME_READY)
        mux->is_ready = true;
    else if (header->epoch == mux->epoch && mux->is_ready && header->session != 0)
        receive_for_session(mux, frame, payload_bytes);
}

static bool read_port(struct cg_mux *mux) {
    for (size_t i = 0, total = 0; i < READS_PER_STEP && total < CG_MUX_WINDOW_BYTES; i++) {
        ssize_t got = readv(mux->port, mux->pages, BATCH_PAGES);
        size_t payload_bytes;

        if (got <= 0)
            return is_transient(got);
        total += (size_t)got;
        for (const uint8_t *at = mux->batch; cg_frame_decode(&mux->decoder, &at, mux->batch + got, &payload_bytes);)
            receive(mux, &mux->decoder.frame, payload_bytes);
    }
    return true;
}

static bool write_port(struct cg_mux *mux) {
    while (mux->output_start < mux->output_end) {
        ssize_t written = write(mux->port, mux->output + mux->output_start, mux->output_end - mux->output_start);

        if (written <= 0)
            return is_transient(written);
        mux->output_start += (size_t)written;
    }
    mux->output_start = mux->output_end = 0;
    return true;
}

static void take_turn(struct cg_mux *mux, struct session *session, bool is_readable) {
    if (session->needs_open)
        put_frame(mux, CG_FRAME_OPEN, session->id, 0);
    session->needs_open = false;
    if (session->delivered >= CREDIT_STEP_BYTES) {
        put_frame(mux, CG_FRAME_CREDIT, session->id, session->delivered);
        session->delivered = 0;
    }
    if (is_readable && session->credit > 0) {
        ssize_t got = recv(session->fd, mux->batch, MIN(session->credit, sizeof mux->batch), MSG_DONTWAIT);

        if (got > 0) {
            put_batch(mux, session->id, (size_t)got);
            session->credit -= (size_t)got;
        } else if (!is_transient(got)) {
            close_socket(session);
        }
    }
    if (session->fd < 0) {
        put_frame(mux, CG_FRAME_CLOSE, session->id, 0);
        release(session);
    }
}

size_t cg_mux_prepare(struct cg_mux *mux, struct pollfd *ret) {
    bool has_output = mux->output_end > 0;

    while (mux->slots > 0 && mux->sessions[mux->slots - 1].id == 0)
        mux->slots--;
    for (size_t i = 0; i < mux->slots; i++) {
        const struct session *session = &mux->sessions[i];
        bool reads = session->credit > 0 && !session->is_closed_by_peer && has_output_space(mux);
        short events = (short)((reads ? POLLIN : 0) | (session->backlog ? POLLOUT : 0));

        /* Only the host acts on a hangup before it has read everything. */
        ret[1 + i] =
            (struct pollfd){.fd = session->id && (events || is_host(mux)) ? session->fd : -1, .events = events};
        has_output |=
            session->id && (session->needs_open || session->fd < 0 || session->delivered >= CREDIT_STEP_BYTES);
    }
    ret[0] = (struct pollfd){.fd = mux->port, .events = has_output ? POLLIN | POLLOUT : POLLIN};
    return 1 + mux->slots;
}

bool cg_mux_step(struct cg_mux *mux, const struct pollfd *polled, size_t count) {
    size_t first = mux->next_turn;

    /* Sessions come before the port, whose frames may give a polled slot to another session. */
    for (size_t i = 0; i + 1 < count; i++) {
        size_t slot = (first + i) % (count - 1);
        struct session *session = &mux->sessions[slot];
        short events = polled[1 + slot].revents;

        if (is_host(mux) && (events & (POLLHUP | POLLERR)))
            close_socket(session);
        if (session->backlog && (events & ~POLLIN))
            deliver_backlog(session);
        if (session->id != 0 && has_output_space(mux)) {
            take_turn(mux, session, events & POLLIN);
            if (!has_output_space(mux))
                mux->next_turn = slot + 1;
        }
    }
    bool is_connected = !(polled[0].revents & ~POLLOUT) || read_port(mux);

    return write_port(mux) && is_connected;
}
