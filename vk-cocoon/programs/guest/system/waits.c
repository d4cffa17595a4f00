#include "system/waits.h"

#include "system/io.h"
#include "system/text.h"

void cg_waits_add(struct cg_waits *waits, int fd, short events, bool *is_ready) {
    *is_ready = false;
    if (fd < 0)
        return;
    if (waits->count == waits->capacity) {
        waits->capacity = 2 * waits->capacity + 16;
        waits->fds = cg_resize(waits->fds, waits->capacity * sizeof *waits->fds);
        waits->results = cg_resize(waits->results, waits->capacity * sizeof *waits->results);
    }
    waits->fds[waits->count] = (struct pollfd){fd, events, 0};
    waits->results[waits->count++] = is_ready;
}

void cg_waits_until(struct cg_waits *waits, int64_t deadline_ms) {
    if (waits->deadline_ms == 0 || deadline_ms < waits->deadline_ms)
        waits->deadline_ms = deadline_ms;
}

void cg_waits_run(struct cg_waits *waits) {
    poll(waits->fds, waits->count, cg_ms_until(waits->deadline_ms ? waits->deadline_ms : CG_NEVER));
    for (size_t i = 0; i < waits->count; i++)
        *waits->results[i] = waits->fds[i].revents != 0;
    waits->count = 0;
    waits->deadline_ms = 0;
}
