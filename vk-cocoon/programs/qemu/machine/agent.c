#include "machine/agent.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "serial/chunk.h"
#include "base/alloc.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"

#define READ_BYTES CG_CHUNK_SEND_BYTES
#define USUAL_HEAD(type) "{\"type\":\"" type "\",\"data\":\""
#define USUAL_HEAD_BYTES (sizeof USUAL_HEAD("stdout") - 1)
#define USUAL_TAIL "\"}"
#define USUAL_TAIL_BYTES (sizeof USUAL_TAIL - 1)

struct output {
    bool is_stderr;
    uint8_t *bytes;
    size_t count;
};

static void output_done(struct output *output) {
    free(output->bytes);
}

struct receiver {
    int out, error, status; /* the status is -1 until the command has exited */
    agent_on_start *on_start;
    bool has_started;
    enum agent_framing framing;
    size_t searched;   /* bytes of an unfinished line */
    size_t chunk_left; /* bytes of the present chunk */
    bool is_stderr;    /* that chunk */
};

static int write_output(const struct receiver *receiver, bool is_stderr, const void *bytes, size_t count,
                        struct cc_err *err) {
    if (!write_all(is_stderr ? receiver->error : receiver->out, bytes, count))
        return cc_err_errno(err, errno, "write the output");
    return 0;
}

/* Decodes a line of output in the exact form that cocoon-guest writes. This bypasses the JSON parser, which would take
 * most of a download's time. Base64 has neither a quote nor a backslash, so any line that the parser would read
 * differently is left to it. */
static bool decode_usual_output(const char *line, size_t count, struct output *ret) {
    if (count < USUAL_HEAD_BYTES + USUAL_TAIL_BYTES || count > AGENT_LINE_BYTES_MAX || memchr(line, '\0', count) ||
        memcmp(line + count - USUAL_TAIL_BYTES, USUAL_TAIL, USUAL_TAIL_BYTES) != 0)
        return false;
    ret->is_stderr = memcmp(line, USUAL_HEAD("stderr"), USUAL_HEAD_BYTES) == 0;
    if (!ret->is_stderr && memcmp(line, USUAL_HEAD("stdout"), USUAL_HEAD_BYTES) != 0)
        return false;
    char *text cc_cleanup(cc_free_p) =
        cc_xstrndup(line + USUAL_HEAD_BYTES, count - USUAL_HEAD_BYTES - USUAL_TAIL_BYTES);
    return cc_base64_decode(text, &ret->bytes, &ret->count);
}

/* Other types are ignored. */
static int handle(struct receiver *receiver, const char *line, size_t count, struct cc_err *err) {
    struct output output cc_cleanup(output_done) = {0};
    if (decode_usual_output(line, count, &output))
        return write_output(receiver, output.is_stderr, output.bytes, output.count, err);
    json_t *message cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse(line, count, AGENT_LINE_BYTES_MAX, &message, NULL))
        return cc_err_set(err, CC_PROTOCOL, "the guest sent a line that is not JSON");
    const char *type = cc_json_text(message, "type");
    output.is_stderr = cc_text_equal(type, "stderr");
    if (output.is_stderr || cc_text_equal(type, "stdout")) {
        if (!cc_base64_decode(cc_text_or(cc_json_text(message, "data"), ""), &output.bytes, &output.count))
            return cc_err_set(err, CC_PROTOCOL, "the guest sent output that is not base64");
        return write_output(receiver, output.is_stderr, output.bytes, output.count, err);
    }
    if (cc_text_equal(type, "error"))
        return cc_err_set(err, CC_IO, "agent: %s", cc_text_or(cc_json_text(message, "message"), "failed"));
    if (cc_text_equal(type, "exit")) {
        int64_t code = cc_json_member(message, "exit_code") ? cc_json_int(message, "exit_code", -1) : 0;
        receiver->status = code >= 0 && code <= 255 ? (int)code : 255;
    }
    if (!receiver->has_started && cc_text_equal(type, "started") && cc_json_bool(message, "chunks"))
        receiver->framing = AGENT_CHUNKS;
    if (!receiver->has_started && cc_text_equal(type, "joined"))
        receiver->framing = AGENT_JOINED;
    return 0;
}

static int take_line(struct receiver *receiver, const char *bytes, size_t count, size_t *ret_used, struct cc_err *err) {
    const char *end = memchr(bytes + receiver->searched, '\n', count - receiver->searched);
    receiver->searched = end ? 0 : count;
    if (!end)
        return 0;
    *ret_used = (size_t)(end + 1 - bytes);
    int rc = handle(receiver, bytes, (size_t)(end - bytes), err);
    if (rc == 0 && receiver->status < 0 && !receiver->has_started && receiver->on_start)
        receiver->on_start(receiver->framing);
    receiver->has_started = true;
    return rc;
}

/* Takes a line, a chunk's header or some data. *ret_used stays 0 if that needs more bytes. */
static int take(struct receiver *receiver, const char *bytes, size_t count, size_t *ret_used, struct cc_err *err) {
    if (receiver->framing == AGENT_JOINED) {
        *ret_used = count;
        return write_output(receiver, false, bytes, count, err);
    }
    if (receiver->chunk_left > 0) {
        *ret_used = MIN(count, receiver->chunk_left);
        receiver->chunk_left -= *ret_used;
        return write_output(receiver, receiver->is_stderr, bytes, *ret_used, err);
    }
    if (receiver->framing == AGENT_LINES || (*bytes != STDOUT_FILENO && *bytes != STDERR_FILENO))
        return take_line(receiver, bytes, count, ret_used, err);
    if (count >= CG_CHUNK_HEADER_BYTES) {
        receiver->is_stderr = *bytes == STDERR_FILENO;
        receiver->chunk_left = cg_chunk_length((const uint8_t *)bytes);
        *ret_used = CG_CHUNK_HEADER_BYTES;
    }
    return 0;
}

int agent_receive(int session, int out, int error, agent_on_start *on_start, int *ret_status, struct cc_err *err) {
    struct receiver receiver = {.out = out, .error = error, .status = -1, .on_start = on_start};
    struct cc_buf input cc_cleanup(cc_buf_done);
    cc_buf_init(&input, AGENT_LINE_BYTES_MAX + READ_BYTES);
    for (*ret_status = -1; receiver.status < 0;) {
        char *fresh = cc_buf_reserve(&input, READ_BYTES);
        if (!fresh)
            return cc_err_set(err, CC_LIMIT, "the guest sent a line of more than %zu bytes", AGENT_LINE_BYTES_MAX);
        ssize_t got = TEMP_FAILURE_RETRY(read(session, fresh, READ_BYTES));
        if (got <= 0 && receiver.framing != AGENT_JOINED)
            return cc_err_set(err, CC_IO, "the session ended before the command did");
        if (got <= 0)
            receiver.status = CG_JOINED_EXIT_CODE;
        else
            cc_buf_commit(&input, (size_t)got);
        size_t at = 0;
        for (size_t used = 1; used > 0 && at < input.len && receiver.status < 0; at += used) {
            used = 0;
            int rc = take(&receiver, input.data + at, input.len - at, &used, err);
            if (rc)
                return rc;
        }
        cc_buf_consume(&input, at);
    }
    *ret_status = receiver.status;
    return 0;
}
