/* The host's side of a program in a QEMU guest (guest-init/programs.h). Its streams are polled. */
#include "sim.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/codec.h"

#define LINE_PART_BYTES 400
#define PAUSE_FIRST_MS 10
#define PAUSE_LONGEST_MS 160

struct program {
    const json_t *vm;
    const char *id;
    char response[QEMU_RESPONSE_BYTES];
};

static bool call(struct program *program, const char *verb, const char *file, const char *argument) {
    char *request cc_cleanup(cc_free_p) = cc_xasprintf("%s /exec/%s/%s %s", verb, program->id, file, argument);
    return qemu_request(program->vm, request, program->response) == 0;
}

static void append(struct program *program, const char *file, const char *bytes, size_t count) {
    for (size_t at = 0; at < count; at += LINE_PART_BYTES) {
        char hex[2 * LINE_PART_BYTES + 1];
        cc_hex_encode((const uint8_t *)bytes + at, count - at < LINE_PART_BYTES ? count - at : LINE_PART_BYTES, hex);
        if (!call(program, "append", file, hex))
            die("exec: the agent cannot write %s", file);
    }
}

/* Sends what is there. False at the end of the input. */
static bool send_input(struct program *program, bool has_stdin) {
    char chunk[LINE_PART_BYTES];
    for (ssize_t count = has_stdin; count > 0;) {
        if (poll(&(struct pollfd){.events = POLLIN}, 1, 0) == 0)
            return true;
        count = read(0, chunk, sizeof chunk);
        append(program, "stdin", chunk, count > 0 ? (size_t)count : 0);
    }
    append(program, "eof", "", 1);
    return false;
}

static void print_output(struct program *program, const char *file, size_t *offset, FILE *out) {
    for (;; fflush(out)) {
        char *from cc_cleanup(cc_free_p) = cc_xasprintf("%zu", *offset);
        if (!call(program, "read", file, from) || !*program->response)
            return;
        for (const char *at = program->response; at[0] && at[1]; at += 2, ++*offset)
            fputc((int)strtoul((char[]){at[0], at[1], '\0'}, NULL, 16), out);
    }
}

int qemu_program(const json_t *vm, int count, char **words, bool has_stdin) {
    char *id cc_cleanup(cc_free_p) = new_id();
    struct program program = {.vm = vm, .id = id};
    size_t printed[2] = {0};
    int status = -1;
    call(&program, "mkdir", "", "");
    for (int i = 0; i < count; i++)
        append(&program, "words", words[i], strlen(words[i]) + 1);
    bool has_input = send_input(&program, has_stdin);
    if (!call(&program, "run", "", ""))
        die("exec: the agent cannot start a program");
    for (int pause_ms = PAUSE_FIRST_MS; status < 0; pause_ms *= pause_ms < PAUSE_LONGEST_MS ? 2 : 1) {
        poll(NULL, 0, pause_ms);
        has_input = has_input && send_input(&program, true);
        if (call(&program, "read", "status", "0") && *program.response)
            status = (int)strtol(program.response, NULL, 16);
        print_output(&program, "stdout", &printed[0], stdout);
        print_output(&program, "stderr", &printed[1], stderr);
    }
    call(&program, "clear", "", "");
    return status;
}
