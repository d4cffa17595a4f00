/* `vm exec`: one session of cocoon-agent's protocol, through the relay. */
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "serial/chunk.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/vm.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/sockets.h"
#include "host/util.h"
#include "machine/agent.h"
#include "machine/relay.h"

#define RETRY_MS 20
#define RELAY_END_MS 5000
#define LINE_DATA_BYTES 32768

static int session;
static enum agent_framing framing;

static bool send_message(json_t *take_message) {
    json_t *message cc_cleanup(cc_json_decref_p) = take_message;
    char *text cc_cleanup(cc_free_p) = cc_json_dump(message);
    size_t length = strlen(text);
    text[length] = '\n';
    return write_all(session, text, length + 1);
}

static void close_input(void) {
    send_message(json_pack("{s:s}", "type", "stdin_close"));
}

/* Base64 needs no escapes, so bulk input bypasses the JSON library. */
static bool send_line(const void *bytes, size_t count) {
    char *data cc_cleanup(cc_free_p) = cc_base64_encode(bytes, count);
    char *line cc_cleanup(cc_free_p) = cc_xasprintf("{\"type\":\"stdin\",\"data\":\"%s\"}\n", data);
    return write_all(session, line, strlen(line));
}

/* The data follows space for a chunk's header. */
static bool send_data(uint8_t *chunk, size_t count) {
    if (framing == AGENT_LINES)
        return send_line(chunk + CG_CHUNK_HEADER_BYTES, count);
    if (framing == AGENT_JOINED)
        return write_all(session, chunk + CG_CHUNK_HEADER_BYTES, count);
    cg_chunk_put_header(chunk, STDIN_FILENO, count);
    return write_all(session, chunk, CG_CHUNK_HEADER_BYTES + count);
}

/* No splice(2): it would hold the lock of the caller's pipe for as long as the guest does not read. */
static void *send_input(void *unused) {
    static uint8_t chunk[CG_CHUNK_HEADER_BYTES + CG_CHUNK_SEND_BYTES];
    size_t most = framing == AGENT_LINES ? LINE_DATA_BYTES : CG_CHUNK_SEND_BYTES;
    for (ssize_t got; (got = TEMP_FAILURE_RETRY(read(STDIN_FILENO, chunk + CG_CHUNK_HEADER_BYTES, most))) != 0;) {
        if (got < 0)
            die("exec: read stdin: %m");
        if (!send_data(chunk, (size_t)got))
            return unused;
    }
    if (framing == AGENT_JOINED)
        shutdown(session, SHUT_WR);
    else
        close_input();
    return unused;
}

/* On a thread, since a command may write before it reads. */
static void start_input(enum agent_framing chosen) {
    pthread_t thread;
    framing = chosen;
    if ((errno = pthread_create(&thread, NULL, send_input, NULL)))
        die("exec: start a thread: %m");
}

/* Waits for a guest that is still booting. The request is sent only afterwards, so a call that timed out never runs. */
static void open_session(const json_t *vm) {
    char directory[PATH_BYTES], line[1];
    guest_dir(directory, vm);
    /* A dying relay closes its socket before it releases its lock. */
    for (int waited_ms = 0;; waited_ms += RETRY_MS) {
        relay_ensure(directory);
        session = socket_connect(directory, AGENT_SOCKET);
        if (session >= 0 || waited_ms >= RELAY_END_MS)
            break;
        pause_ms(RETRY_MS);
    }
    if (session < 0 || !read_line(session, line, sizeof line))
        die("exec: the agent of vm %s does not respond; `vm logs` shows its console", vm_name(vm));
    socket_set_timeout(session, 0);
}

int vm_exec(struct arguments *arguments) {
    bool has_input = take_flag(arguments, "--interactive");
    json_t *words = json_array();
    json_t *request cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:o,s:o,s:b,s:b}", "type", "exec", "argv", words, "env", take_exec_environment(arguments),
                  "chunks", true, "join", has_input);
    for (int i = 2; i < arguments->count; i++)
        if (json_array_append_new(words, json_string(arguments->words[i])))
            die("exec: word %d of the command is not UTF-8", i - 1);
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("exec: ", arguments->words[0]);
    if (!vm_is_running(vm))
        die("exec: vm %s is not running", arguments->words[0]);
    open_session(vm);
    send_message(json_incref(request)); /* if it fails, the response says why */
    if (!has_input)
        close_input();
    struct cc_err err;
    int status;
    if (agent_receive(session, STDOUT_FILENO, STDERR_FILENO, has_input ? start_input : NULL, &status, &err))
        die("exec: vm %s: %s", vm_name(vm), err.msg);
    return status;
}
