#include "machine/agent.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"

#define READ_BYTES ((size_t)65536)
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

static int write_output(const struct output *output, int out, int error, struct cc_err *err) {
    if (!write_all(output->is_stderr ? error : out, output->bytes, output->count))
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
static int handle(const char *line, size_t count, int out, int error, int *ret_status, struct cc_err *err) {
    struct output output cc_cleanup(output_done) = {0};
    if (decode_usual_output(line, count, &output))
        return write_output(&output, out, error, err);
    json_t *message cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse(line, count, AGENT_LINE_BYTES_MAX, &message, NULL))
        return cc_err_set(err, CC_PROTOCOL, "the guest sent a line that is not JSON");
    const char *type = cc_json_text(message, "type");
    output.is_stderr = cc_text_equal(type, "stderr");
    if (output.is_stderr || cc_text_equal(type, "stdout")) {
        if (!cc_base64_decode(cc_text_or(cc_json_text(message, "data"), ""), &output.bytes, &output.count))
            return cc_err_set(err, CC_PROTOCOL, "the guest sent output that is not base64");
        return write_output(&output, out, error, err);
    }
    if (cc_text_equal(type, "error"))
        return cc_err_set(err, CC_IO, "agent: %s", cc_text_or(cc_json_text(message, "message"), "failed"));
    if (cc_text_equal(type, "exit")) {
        int64_t code = cc_json_member(message, "exit_code") ? cc_json_int(message, "exit_code", -1) : 0;
        *ret_status = code >= 0 && code <= 255 ? (int)code : 255;
    }
    return 0;
}

int agent_receive(int session, int out, int error, int *ret_status, struct cc_err *err) {
    struct cc_buf input cc_cleanup(cc_buf_done);
    cc_buf_init(&input, AGENT_LINE_BYTES_MAX + READ_BYTES);
    for (*ret_status = -1;;) {
        char *fresh = cc_buf_reserve(&input, READ_BYTES), *line = input.data;
        if (!fresh)
            return cc_err_set(err, CC_LIMIT, "the guest sent a line of more than %zu bytes", AGENT_LINE_BYTES_MAX);
        ssize_t got = TEMP_FAILURE_RETRY(read(session, fresh, READ_BYTES));
        if (got <= 0)
            return cc_err_set(err, CC_IO, "the session ended before the command did");
        cc_buf_commit(&input, (size_t)got);
        for (char *end; (end = memchr(fresh, '\n', (size_t)(input.data + input.len - fresh))); line = fresh = end + 1) {
            int rc = handle(line, (size_t)(end - line), out, error, ret_status, err);
            if (rc || *ret_status >= 0)
                return rc;
        }
        cc_buf_consume(&input, (size_t)(line - input.data));
    }
}
