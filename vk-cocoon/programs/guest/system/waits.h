/* One call of poll, assembled by the owners of the descriptors. Starts zeroed, and lasts as long as its process. */
#ifndef CG_SYSTEM_WAITS_H
#define CG_SYSTEM_WAITS_H

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct cg_waits {
    struct pollfd *fds;
    bool **results;
    size_t count, capacity;
    int64_t deadline_ms; /* 0 = none */
};

/* Clears *is_ready, which the next cg_waits_run may set. A negative fd is never ready. */
void cg_waits_add(struct cg_waits *waits, int fd, short events, bool *is_ready);
void cg_waits_until(struct cg_waits *waits, int64_t deadline_ms);
/* Blocks until a descriptor is ready or the earliest deadline has passed, and empties the set. */
void cg_waits_run(struct cg_waits *waits);

#endif
