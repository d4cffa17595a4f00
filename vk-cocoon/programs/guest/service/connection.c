#include "service/connection.h"

#include <endian.h>
#include <stdlib.h>
#include <sys/param.h>

#include "system/io.h"

struct cg_channel {
    struct cg_channel *next;
    uint32_t number;
    struct cg_job *job;
    char call[CG_ID_BYTES];
    uint64_t sent[3], acknowledged[3], window_bytes;
    bool reads, knows_input_end, is_finished;
};

static void send_value(struct cg_connection *connection, uint8_t type, uint32_t channel, uint64_t value) {
    cg_packet_put(&connection->unsent, &(struct cg_packet){type, channel, value, NULL, 0});
}

static struct cg_channel **find(struct cg_connection *connection, uint32_t number) {
    struct cg_channel **at = &connection->channels;

    while (*at && (*at)->number != number)
        at = &(*at)->next;
    return at;
}

static void close_channel(struct cg_connection *connection, struct cg_channel **at) {
    struct cg_channel *channel = *at;

    channel->job->channels--;
    channel->job->used_ms = cg_now_ms();
    /* Other readers of a command that has ended still get its result. */
    if (channel->job->is_released && (channel->job->channels == 0 || !channel->job->has_ended))
        cg_job_release(channel->job);
    connection->channel_count--;
    *at = channel->next;
    free(channel);
}

static void lose(struct cg_connection *connection, struct cg_channel *channel) {
    if (!channel->is_finished)
        send_value(connection, CG_PACKET_LOST, channel->number, 0);
    channel->is_finished = true;
}

/* A client that has more output than was ever sent has it from a state of the guest that was rolled back. */
static bool can_continue(const struct cg_job *job, const uint64_t positions[3]) {
    for (int stream = 1; stream <= 2; stream++) {
        if (positions[stream] > MAX(job->delivered[stream], job->streams[stream].begin) ||
            (!job->is_background && positions[stream] < job->streams[stream].begin))
            return false;
    }
    return true;
}

static void confirm(struct cg_connection *connection, const struct cg_channel *channel) {
    uint64_t ranges[7] = {[6] = htobe64(channel->job->has_ended)};

    for (size_t i = 0; i < 3; i++) {
        ranges[2 * i] = htobe64(channel->sent[i]);
        ranges[2 * i + 1] = htobe64(channel->job->streams[i].end);
    }
    cg_packet_put(&connection->unsent,
                  &(struct cg_packet){CG_PACKET_OPEN, channel->number, (uint64_t)channel->job->child.own_pid,
                                      (const char *)ranges, sizeof ranges});
}

static void acknowledge(struct cg_channel *channel, int stream, uint64_t position) {
    channel->acknowledged[stream] = MAX(channel->acknowledged[stream], position);
    if (channel->reads)
        channel->job->acknowledged[stream] = MAX(channel->job->acknowledged[stream], position);
}

static bool open_channel(struct cg_connection *connection, uint32_t number, const struct cg_request *request) {
    struct cg_channel **at = find(connection, number);

    if (*at || !request->id[0] || connection->channel_count >= CG_CHANNELS_MAX)
        return false;
    struct cg_job *job = cg_ledger_open(connection->ledger, connection->client, request);

    if (!job || (request->reads && !can_continue(job, request->positions))) {
        send_value(connection, CG_PACKET_LOST, number, 0);
        return true;
    }
    struct cg_channel *channel = *at = cg_resize(NULL, sizeof *channel);

    *channel = (struct cg_channel){.number = number, .job = job, .reads = request->reads};
    cg_copy(channel->call, sizeof channel->call, request->call);
    channel->window_bytes = request->window_bytes ? request->window_bytes : CG_WINDOW_BYTES;
    for (int i = 0; i < 3; i++) {
        channel->sent[i] = channel->acknowledged[i] = MAX(request->positions[i], job->streams[i].begin);
        acknowledge(channel, i, request->positions[i]);
    }
    connection->channel_count++;
    job->channels++;
    cg_job_control(connection->ledger->guest, job, request);
    confirm(connection, channel);
    return true;
}

static bool greet(struct cg_connection *connection, const struct cg_request *hello) {
    connection->client = cg_ledger_greet(connection->ledger, hello);
    if (!connection->client)
        return false;
    connection->greeted_as = *connection->client;
    send_value(connection, CG_PACKET_HELLO, 0, CG_SESSION_VERSION);
    return true;
}

static bool serve_request(struct cg_connection *connection, const struct cg_packet *packet) {
    struct cg_request request;
    bool is_valid =
        cg_request_parse(packet->payload, packet->bytes, &request) &&
        (connection->client ? open_channel(connection, packet->channel, &request) : greet(connection, &request));

    cg_request_done(&request);
    return is_valid;
}

/* Frames for an unknown channel were sent before the client learned that its command is lost. */
static bool serve_packet(struct cg_connection *connection, const struct cg_packet *packet) {
    struct cg_channel **at = find(connection, packet->channel), *channel = *at;

    if (!connection->client)
        return packet->type == CG_PACKET_HELLO && packet->value >= CG_SESSION_VERSION &&
               serve_request(connection, packet);
    switch (packet->type) {
    case CG_PACKET_OPEN:
        return serve_request(connection, packet);
    case CG_PACKET_PING:
        send_value(connection, CG_PACKET_PING, 0, 0);
        return true;
    case CG_PACKET_STDIN:
    case CG_PACKET_STDIN_END:
        if (channel && !channel->is_finished && !cg_job_take_input(channel->job, channel->call, packet))
            lose(connection, channel);
        return true;
    case CG_PACKET_STDOUT:
    case CG_PACKET_STDERR:
        if (channel && packet->value > channel->sent[packet->type])
            return false;
        if (channel)
            acknowledge(channel, packet->type, packet->value);
        return true;
    case CG_PACKET_CLOSE:
        if (channel && packet->value)
            channel->job->is_released = true;
        if (channel)
            close_channel(connection, at);
        return true;
    default:
        return false;
    }
}

bool cg_connection_serve(struct cg_connection *connection) {
    const struct cg_client *client = connection->client;
    struct cg_packet packet;
    enum cg_take result;

    /* A request that was delayed in a replaced session could start a command that is already released. */
    if (client &&
        (client->session != connection->greeted_as.session || !cg_equal(client->id, connection->greeted_as.id)))
        return false;
    while ((result = cg_packet_take(&connection->received, &packet)) == CG_TAKE_PACKET) {
        if (!serve_packet(connection, &packet))
            return false;
    }
    return result == CG_TAKE_INCOMPLETE;
}

/* Returns whether the client has been sent all of it. */
static bool send_output(struct cg_connection *connection, struct cg_channel *channel, uint8_t stream) {
    struct cg_job *job = channel->job;
    const struct cg_buffer *output = &job->streams[stream];
    uint64_t *sent = &channel->sent[stream];
    uint64_t end = MIN(output->end, channel->acknowledged[stream] + channel->window_bytes);

    while (*sent < end) {
        size_t bytes = MIN((size_t)(end - *sent), CG_DATA_BYTES);

        cg_packet_put(&connection->unsent,
                      &(struct cg_packet){stream, channel->number, *sent, cg_buffer_at(output, *sent), bytes});
        *sent += bytes;
        if (cg_buffer_length(&connection->unsent) >= CG_BATCH_BYTES)
            break;
    }
    job->delivered[stream] = MAX(job->delivered[stream], *sent);
    return *sent == output->end;
}

static void report_input(struct cg_connection *connection, struct cg_channel *channel) {
    const struct cg_buffer *input = &channel->job->streams[0];
    bool is_closed = channel->job->fds[0] < 0;

    if (channel->knows_input_end || (!is_closed && input->begin == channel->sent[0]))
        return;
    /* A reader waits for the exit, so it only needs its window to stay open. */
    if (channel->reads && input->begin - channel->sent[0] < channel->window_bytes / 4)
        return;
    channel->sent[0] = input->begin;
    channel->knows_input_end = is_closed;
    send_value(connection, is_closed ? CG_PACKET_STDIN_END : CG_PACKET_STDIN, channel->number, input->begin);
}

static void report_channel(struct cg_connection *connection, struct cg_channel *channel) {
    const struct cg_job *job = channel->job;
    const char details[] = {(char)job->start_errno, (char)job->has_timed_out, (char)job->child.ran_out_of_memory};
    bool is_complete = job->has_ended;

    report_input(connection, channel);
    for (uint8_t stream = 1; channel->reads && stream <= 2; stream++)
        is_complete &= send_output(connection, channel, stream);
    if (is_complete)
        cg_packet_put(&connection->unsent, &(struct cg_packet){CG_PACKET_EXIT, channel->number,
                                                               (uint64_t)job->exit_code, details, sizeof details});
    channel->is_finished = is_complete;
}

/* A round has about one batch, and at least one chunk for every channel, so that a large transfer does not hold up the
 * others. */
void cg_connection_report(struct cg_connection *connection) {
    bool has_space = cg_buffer_length(&connection->unsent) < CG_UNSENT_BYTES;

    for (struct cg_channel *channel = connection->channels; channel; channel = channel->next) {
        struct cg_job *job = channel->job;

        if (job->is_forgotten)
            lose(connection, channel);
        if (has_space && !channel->is_finished)
            report_channel(connection, channel);
        for (int stream = 1; channel->reads && stream <= 2; stream++)
            job->needed[stream] = MIN(job->needed[stream], channel->acknowledged[stream]);
    }
}

void cg_connection_done(struct cg_connection *connection) {
    while (connection->channels) {
        if (connection->channels->reads)
            connection->channels->job->awaits_reader_ms = cg_now_ms() + CG_RECONNECT_MS;
        close_channel(connection, &connection->channels);
    }
    cg_buffer_clear(&connection->received);
    cg_buffer_clear(&connection->unsent);
}
