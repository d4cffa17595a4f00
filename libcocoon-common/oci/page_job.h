/* One call on the worker pool that runs while its owner goes on. */
#ifndef CC_OCI_PAGE_JOB_H
#define CC_OCI_PAGE_JOB_H

#include "aio/io.h"

/* Zeroed: idle. Its address must not change while it runs. */
struct cc_page_job {
    struct cc_fiber *fiber;
    cc_work_fn fn;
    void *arg;
    int rc;
    struct cc_err err;
};
/* arg is borrowed until cc_page_job_wait. Yields only at the limit of fibers, when it does the work itself. */
CC_YIELDS void cc_page_job_start(struct cc_page_job *job, cc_work_fn fn, void *arg);
/* The result of the last call, once; 0 when idle. Waits also in a cancelled fiber. */
CC_YIELDS int cc_page_job_wait(struct cc_page_job *job, struct cc_err *err);
/* How many jobs keep all threads of the pool busy while the owner takes the result of one. */
size_t cc_page_job_lanes(void);

#endif
