#include "machine/agent.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"

#define READ_BYTES ((size_t)65536)

static int write_output(const json_t *message, int fd, struct cc_err *err) {
    uint8_t *bytes cc_cleanup(cc_free_p) = NULL;
    size_t count;
    if (!cc_base64_decode(cc_text_or(cc_json_text(message, "data"), ""), &bytes, &count))
        return cc_err_set(err, CC_PROTOCOL, "the guest sent output that is not base64");
    return write_all(fd, bytes, count) ? 0 : cc_err_errno(err, errno, "write the output");
}

/* Other types are ignored. */
static int handle(const char *line, size_t count, int out, int error, int *ret_status, struct cc_err *err) {
    json_t *message cc_cleanup(cc_json_decref_p) = NULL;
    if (cc_json_parse(line, count, AGENT_LINE_BYTES_MAX, &message, NULL))
        return cc_err_set(err, CC_PROTOCOL, "the guest sent a line that is not JSON");
    const char *type = cc_json_text(message, "type");
    if (cc_text_equal(type, "stdout") || cc_text_equal(type, "stderr"))
        return write_output(message, cc_text_equal(type, "stdout") ? out : error, err);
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
