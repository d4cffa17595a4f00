/* Two sessions of the command service, whose commands have no process. The input is a series of steps: an action, a
 * length, and that many bytes. Responses must be well-formed, and no input may be kept beyond its window. */
#include <stdlib.h>
#include <sys/param.h>

#include "fuzz/fuzz.h"
#include "service/connection.h"

enum { SEND, RECONNECT, OUTPUT, END, ACTIONS };

static void start(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request) {
    (void)guest;
    fuzz_require(job->id[0] && request->argv.count > 0 && request->origin > 0);
}

static void act(struct cg_connection *connection, int action, const uint8_t *data, size_t bytes) {
    if (action == SEND)
        cg_buffer_append(&connection->received, data, bytes);
    if (action == RECONNECT || !cg_connection_serve(connection)) {
        cg_connection_done(connection);
        *connection = (struct cg_connection){.ledger = connection->ledger};
    }
    for (struct cg_job *job = connection->ledger->jobs; job; job = job->next) {
        fuzz_require(cg_buffer_length(&job->streams[0]) <= CG_WINDOW_BYTES);
        if (action == OUTPUT && !job->has_ended && !job->is_forgotten)
            cg_buffer_append(&job->streams[1 + bytes % 2], data, bytes);
        job->has_ended |= action == END;
    }
}

static void check_responses(struct cg_connection *connection) {
    struct cg_packet packet;

    cg_connection_report(connection);
    while (cg_packet_take(&connection->unsent, &packet) == CG_TAKE_PACKET)
        fuzz_require(packet.type <= CG_PACKET_LOST && packet.bytes <= CG_DATA_BYTES);
    fuzz_require(cg_buffer_length(&connection->unsent) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct cg_ledger ledger = {.start = start};
    struct cg_connection connections[] = {{.ledger = &ledger}, {.ledger = &ledger}};

    for (size_t at = 0; at + 2 <= size; at += 2 + (size_t)data[at + 1]) {
        struct cg_waits waits = {0};

        act(&connections[data[at] % 2], data[at] / 2 % ACTIONS, data + at + 2, MIN(data[at + 1], size - at - 2));
        check_responses(&connections[0]);
        check_responses(&connections[1]);
        cg_ledger_watch(&ledger, &waits);
    }
    cg_connection_done(&connections[0]);
    cg_connection_done(&connections[1]);
    for (struct cg_job *job; (job = ledger.jobs);) {
        fuzz_require(job->channels == 0);
        ledger.jobs = job->next;
        cg_job_free(job);
    }
    return 0;
}
