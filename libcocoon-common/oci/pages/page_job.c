#include "oci/page_job.h"

#include "aio/loop.h"
#include "base/alloc.h"

static CC_YIELDS void run(void *arg) {
    struct cc_page_job *job = arg;
    job->rc = cc_work(job->fn, job->arg, &job->err);
}

void cc_page_job_start(struct cc_page_job *job, cc_work_fn fn, void *arg) {
    job->fn = fn;
    job->arg = arg;
    job->fiber = cc_fiber_start(cc_loop_current(), "pages", run, job);
    if (!job->fiber)
        run(job);
}

int cc_page_job_wait(struct cc_page_job *job, struct cc_err *err) {
    cc_fiber_join(cc_take(job->fiber));
    int rc = job->rc;
    job->rc = 0;
    if (rc && err)
        *err = job->err;
    return rc;
}

size_t cc_page_job_lanes(void) {
    return cc_work_threads() + 2;
}
