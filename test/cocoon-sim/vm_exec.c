/* `vm exec`, and the agent of a guest that is a process. */
#include "sim.h"

#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define PAUSED_MS 10000
#define NOT_BUILT_IN (-1)

/* vk-cocoon's setup.sh, which arrives on stdin. Its effect on the address is simulated. */
static int set_up(const json_t *vm, int count, char **words, bool has_stdin) {
    char line[256] = "";
    bool is_complete = false;
    while (has_stdin && fgets(line, sizeof line, stdin))
        is_complete = cc_text_equal(line, "main \"$@\"\n");
    if (!is_complete)
        return 1;
    return guest_address_configure(vm, count, words);
}

/* cocoon-guest in a plain image that has no program to start. */
static int plain_guest_command(const json_t *vm, int count, char **words, bool has_stdin) {
    while (has_stdin && getchar() != EOF) {
    }
    if (cc_text_equal(words[1], "setup"))
        return guest_address_configure(vm, count, words);
    if (cc_text_equal(words[1], "version"))
        return puts("1"), 0;
    if ((count == 6 && cc_text_equal(words[1], "ensure")) || (count == 3 && cc_text_equal(words[1], "clock")))
        return 0;
    if (count == 2 && matches("^(trim|trust)$", words[1]))
        return 0;
    die("exec: this call of cocoon-guest %s is not simulated", words[1]);
}

/* A guest agent that knows a few commands. Nothing runs on the host: a fixup script writes to /etc. */
static int built_in_command(const json_t *vm, int count, char **words, bool has_stdin) {
    /* A plain image is only played. */
    if (count > 1 && cc_text_equal(words[0], "/.cocoon/cocoon-guest") &&
        matches("^(session|terminal|connect)$", words[1]))
        return putchar('-'), 1;
    if (count > 1 && cc_text_equal(words[0], "/.cocoon/cocoon-guest"))
        return plain_guest_command(vm, count, words, has_stdin);
    if (count > 3 && cc_text_equal(words[3], "cocoon-setup"))
        return set_up(vm, count, words, has_stdin);
    if (count == 5 && cc_text_equal(words[3], "cocoon-clock"))
        return 0; /* a simulated guest has this machine's clock */
    int status_of_env = guest_env_command(vm, &count, &words, has_stdin);
    if (status_of_env != NOT_AN_ENV_COMMAND)
        return status_of_env;
    const char *command = count > 0 && words[0] ? words[0] : "";
    if (strcmp(command, "counter") == 0)
        return printf("%llu\n", (unsigned long long)guest_memory_word(vm, 0)), 0;
    if (strcmp(command, "boot-id") == 0)
        return printf("%016llx\n", (unsigned long long)guest_memory_word(vm, 1)), 0;
    if (strcmp(command, "true") == 0 || strcmp(command, "powershell") == 0 || strcmp(command, "cmd") == 0)
        return 0;
    if (strcmp(command, "send") == 0 && count == 2)
        return guest_sender_set(vm, words[1]);
    if (strcmp(command, "false") == 0)
        return 1;
    if (strcmp(command, "echo") == 0) {
        for (int i = 1; i < count; i++)
            printf("%s%s", i > 1 ? " " : "", words[i]);
        return putchar('\n'), 0;
    }
    if (strcmp(command, "cat") == 0 && count == 1) {
        char chunk[4096];
        for (size_t got; has_stdin && (got = fread(chunk, 1, sizeof chunk, stdin)) > 0;)
            fwrite(chunk, got, 1, stdout);
        return 0;
    }
    if (strcmp(command, "hostname") == 0)
        return printf("%s\n", vm_name(vm)), 0;
    int64_t status;
    if (strcmp(command, "exit") == 0 && count == 2 && cc_parse_int64(words[1], 0, 255, &status))
        return (int)status;
    if (strcmp(command, "sh") == 0 && count == 3 && strcmp(words[1], "-c") == 0) {
        /* The post-clone setup of 0.2.0. */
        if (cc_text_contains(words[2], "/etc/hostname") && cc_text_contains(words[2], "systemd"))
            return guest_address_set_up(vm, words[2]);
        if (!matches("^[-A-Za-z0-9 ./:_]*$", words[2]) || cc_text_starts_with(words[2], "printenv"))
            return NOT_BUILT_IN;
        char *line cc_cleanup(cc_free_p) = cc_xstrdup(words[2]);
        char *rest = line, *inner[16];
        int inner_count = 0;
        while (inner_count < 16 && (inner[inner_count] = strsep(&rest, " ")))
            inner_count++;
        return built_in_command(vm, inner_count, inner, has_stdin);
    }
    return NOT_BUILT_IN;
}

static int guest_command(const json_t *vm, int count, char **words, bool has_stdin) {
    int status = built_in_command(vm, count, words, has_stdin);
    return status != NOT_BUILT_IN ? status : guest_shell_run(vm, count, words, has_stdin);
}

int vm_exec(struct arguments *arguments) {
    bool has_stdin = take_flag(arguments, "--interactive") || profile_is_older();
    json_decref(take_exec_environment(arguments));
    json_t *vm cc_cleanup(cc_json_decref_p) = vm_resolve("exec: ", arguments->words[0]);
    /* A paused guest answers when it is resumed. */
    for (int waited_ms = 0; guest_is_alive(vm) && guest_is_paused(vm); waited_ms += 10) {
        if (waited_ms >= PAUSED_MS)
            die("exec: the agent of vm %s does not answer", arguments->words[0]);
        usleep(10000);
    }
    if (!guest_is_alive(vm))
        die("exec: vm %s is not running", arguments->words[0]);
    fault_leave();
    int status = guest_command(vm, arguments->count - 2, arguments->words + 2, has_stdin);
    fflush(stdout);
    return status;
}
