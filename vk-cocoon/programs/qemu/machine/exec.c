/* `vm exec`: one session of cocoon-agent's protocol, through the relay. */
#include <errno.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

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
#define INPUT_CHUNK_BYTES 32768

static int session;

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
static bool send_chunk(const void *bytes, size_t count) {
    char *data cc_cleanup(cc_free_p) = cc_base64_encode(bytes, count);
    char *line cc_cleanup(cc_free_p) = cc_xasprintf("{\"type\":\"stdin\",\"data\":\"%s\"}\n", data);
    return write_all(session, line, strlen(line));
}

/* On a thread, since a command may write before it reads. */
static void *send_input(void *unused) {
    static char chunk[INPUT_CHUNK_BYTES];
    for (ssize_t got; (got = TEMP_FAILURE_RETRY(read(STDIN_FILENO, chunk, sizeof chunk))) != 0;) {
        if (got < 0)
            die("exec: read stdin: %m");
        if (!send_chunk(chunk, (size_t)got))
            return unused;
    }
    close_input();
    return unused;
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
        json_pack("{s:s,s:o,s:o}", "type", "exec", "argv", words, "env", take_exec_environment(arguments));
    for (int i = 2; i < arguments->count; i++)
        if (json_array_append_new(words, json_string(arguments->words[i])))
            die("exec: word %d of the command is not UTF-8", i - 1);
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("exec: ", arguments->words[0]);
    if (!vm_is_running(vm))
        die("exec: vm %s is not running", arguments->words[0]);
    open_session(vm);
    send_message(json_incref(request)); /* if it fails, the response says why */
    pthread_t thread;
    if (!has_input)
        close_input();
    else if ((errno = pthread_create(&thread, NULL, send_input, NULL)))
        die("exec: start a thread: %m");
    struct cc_err err;
    int status;
    if (agent_receive(session, STDOUT_FILENO, STDERR_FILENO, &status, &err))
        die("exec: vm %s: %s", vm_name(vm), err.msg);
    return status;
}
