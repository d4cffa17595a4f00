/* One command of the service: its process, and the input, output and exit code that outlast connections. */
#ifndef CG_SERVICE_JOB_H
#define CG_SERVICE_JOB_H

#include "process/spawn.h"
#include "service/protocol.h"
#include "service/terminal_end.h"
#include "system/waits.h"

#define CG_TITLE_BYTES 256
#define CG_NO_READER UINT64_MAX
/* A tool without a client is ended after so long, unless its request has another time. */
#define CG_ABANDONED_MS 600000
/* A background command loses no output for so long after its reader's session has broken. */
#define CG_RECONNECT_MS 120000

struct cg_job {
    struct cg_job *next;
    char id[CG_ID_BYTES]; /* also its CG_RUN_ID */
    char client[CG_ID_BYTES], title[CG_TITLE_BYTES];
    uint64_t origin; /* the session in which that client first sent it */
    bool is_tool, is_background, is_terminal;
    char *note;          /* owned, or NULL; only clients interpret it */
    int64_t patience_ms; /* how long a tool runs without a channel */

    struct cg_child child;
    int fds[3];
    bool is_ready[3], is_wide[3], has_exited;
    struct cg_buffer streams[3];
    int64_t deadline_ms; /* of the command; after its exit, of the wait for the end of its output */
    int64_t next_write_ms;
    bool has_input_ended, has_timed_out;
    struct cg_terminal_end terminal_end;
    bool has_ended;    /* the output is complete, and the exit code is set */
    bool is_forgotten; /* no client can open it; its output is discarded */
    int exit_code, start_errno;
    int64_t used_ms; /* when it ended, or its last channel closed */

    /* These tell a repeated request from a new one. */
    char writer[CG_ID_BYTES], signaller[CG_ID_BYTES];
    uint64_t writer_begin;

    /* Written by connections. */
    size_t channels;
    uint64_t delivered[3];    /* the furthest position that was sent */
    uint64_t needed[3];       /* the lowest unacknowledged position of the readers; cg_job_watch resets it */
    uint64_t acknowledged[3]; /* the furthest position that a reader has */
    int64_t awaits_reader_ms; /* until then, output is kept for a reader whose session has broken */
    bool is_released;         /* a client has its result; see cg_job_release */
};

/* A job without a process. Release it with cg_job_free. */
struct cg_job *cg_job_new(const struct cg_request *request);
/* Blocks until the program is executed. A job that cannot start has ended, with the cause on its standard error. */
void cg_job_start(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request);
/* Ends a job without a process. */
void cg_job_refuse(struct cg_job *job, int cause, const char *operation);
void cg_job_free(struct cg_job *job);

void cg_job_watch(struct cg_job *job, struct cg_waits *waits);
/* After cg_waits_run. */
void cg_job_step(const struct cg_guest *guest, struct cg_job *job);

/* Skips what the same call has sent before. Returns false for a gap, for an overlap with another call's input, and
 * beyond the window. */
bool cg_job_take_input(struct cg_job *job, const char *call, const struct cg_packet *packet);
/* Applies the request's size, signal and kill. */
void cg_job_control(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request);
/* A program keeps running, until its deadline. A tool is ended. */
void cg_job_forget(struct cg_job *job);
/* Forgets it, except for the exit code of an ended command with a note: the client that has released such a command
 * is a relay, which cannot tell whether its own client got the result. */
void cg_job_release(struct cg_job *job);
/* It is forgotten, and no process or channel needs it. */
bool cg_job_is_unused(const struct cg_job *job);

#endif
