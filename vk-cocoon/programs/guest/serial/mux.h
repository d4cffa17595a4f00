/* Many stream sockets over one serial port. The guest and cocoon-qemu run the same code; only the host opens sessions.
 *
 * Each direction of a session has a window, so the port is always read and a stalled session blocks no other. Each host
 * end starts a new epoch, and frames of other epochs are dropped: a fork receives nothing of its source's sessions.
 * A session that the guest closes is delivered to its end; one that the host closes is aborted. There is no half-close.
 * The peer may be hostile: memory is bounded by CG_MUX_SESSIONS_MAX windows. Nothing here blocks. */
#ifndef CG_SERIAL_MUX_H
#define CG_SERIAL_MUX_H

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CG_MUX_SESSIONS_MAX 512
#define CG_MUX_WINDOW_BYTES ((size_t)256 * 1024)
#define CG_MUX_POLL_MAX (1 + CG_MUX_SESSIONS_MAX)

struct cg_mux;

/* port: non-blocking and borrowed. epoch: a random number. NULL without memory. */
struct cg_mux *cg_mux_new_host(int port, uint64_t epoch);
/* open_session returns a connected stream socket, which the mux then owns, or -1. */
struct cg_mux *cg_mux_new_guest(int port, int (*open_session)(void));
void cg_mux_free(struct cg_mux *mux);

/* On the host: whether the guest has responded and a session is free. */
bool cg_mux_can_open(const struct cg_mux *mux);
/* Takes the socket. Requires cg_mux_can_open. */
void cg_mux_open(struct cg_mux *mux, int take_socket);

/* Fills at most CG_MUX_POLL_MAX entries and returns their number. Call poll(2), then cg_mux_step. */
size_t cg_mux_prepare(struct cg_mux *mux, struct pollfd *ret);
/* False when the port is disconnected or has failed; the mux stays usable. */
bool cg_mux_step(struct cg_mux *mux, const struct pollfd *polled, size_t count);
/* Gives the pages of its buffers back to the kernel, unless output is waiting. */
void cg_mux_trim(struct cg_mux *mux);

#endif
