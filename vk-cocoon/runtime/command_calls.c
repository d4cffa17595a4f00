#include "runtime/command_calls.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "runtime/env_file.h"

#define DIRECTORY "/run/cocoon-command"
#define EXIT_CODE_PREFIX "exit-code="
#define OFFSET_MAX (INT64_MAX / 2)

/* The path is relative to the top of the tree, where make runs. */
__asm__(".pushsection .rodata\n"
        ".globl vk_command_script\n"
        "vk_command_script:\n"
        ".incbin \"vk-cocoon/runtime/command.sh\"\n"
        ".byte 0\n"
        ".popsection");
extern const char vk_command_script[];

#define RUN "[ -f \"$1\" ] || exit 79; exec sh \"$@\""
/* The size is compared because input ends early, without an error, when its sender is killed. */
#define INSTALL                                                                                                        \
    "mkdir -p -m 700 \"${1%%/*}\" && cat >\"$1.$$\" && [ $(wc -c <\"$1.$$\") = %zu ] && mv -f \"$1.$$\" \"$1\" || "    \
    "{ rm -f \"$1.$$\"; exit 86; }; " RUN

/* The agent does not end a command whose caller has gone, so the time limit is in the guest. A process in
 * uninterruptible sleep survives it; then `wait` goes on, and this shell's record keeps further probes out. */
static const char PROBE_SCRIPT[] =
    "exec >/dev/null 2>&1; last=/run/cocoon-probe; "
    "read -r pid <$last && grep -q \"$0\" \"/proc/$pid/cmdline\" && exit 137; echo $$ >$last; "
    "setsid sh -c '(sleep \"$0\"; kill -KILL 0) & exec \"$@\"' \"$@\" & "
    "wait $!; code=$?; kill -KILL -$!; true >$last; exit $code";

static void join(struct cc_words head, const char *const *rest, size_t count, struct cc_arena *arena,
                 struct vk_exec_options *into) {
    const char **argv = CC_ARENA_ARRAY(arena, const char *, head.count + count + 1);

    for (size_t i = 0; i < head.count + count; i++)
        argv[i] = i < head.count ? head.items[i] : rest[i - head.count];
    into->argv = argv;
    into->argc = head.count + count;
}

/* Each version has its own file, since a running supervisor keeps using the one that it began with. */
static const char *script_path(struct cc_arena *arena) {
    return cc_arena_printf(arena, DIRECTORY "/%016" PRIx64 ".sh", cc_text_hash(vk_command_script, 0));
}

const char *vk_command_id(const struct vk_command_request *request, struct cc_arena *arena) {
    uint64_t hash = cc_text_hash(request->claim, 0);

    for (size_t i = 0; i < request->command.words.count; i++)
        hash = cc_text_hash("\n", cc_text_hash(request->command.words.items[i], hash));
    return cc_arena_printf(arena, "%016" PRIx64, cc_text_hash(request->command.working_dir, hash));
}

void vk_command_ensure_call(const struct vk_command_request *request, struct cc_arena *arena,
                            struct vk_exec_options *into) {
    into->input = vk_command_script;
    into->input_bytes = request->installs_script ? strlen(vk_command_script) : 0;
    const char *loader = request->installs_script ? cc_arena_printf(arena, INSTALL, into->input_bytes) : RUN;
    const char *head[] = {"sh",
                          "-c",
                          loader,
                          "cocoon-command",
                          script_path(arena),
                          "ensure",
                          vk_command_id(request, arena),
                          request->needs_variables ? "required" : "optional",
                          request->command.working_dir};

    join((struct cc_words){head, CC_ARRAY_LENGTH(head)}, request->command.words.items, request->command.words.count,
         arena, into);
}

/* Reads up to the delimiter, and moves *text past it. */
static bool read_number(const char **text, char delimiter, int64_t most, int64_t *ret) {
    size_t length = strspn(*text, "0123456789");
    char *digits cc_cleanup(cc_free_p) = cc_xstrndup(*text, length);

    if ((*text)[length] != delimiter)
        return false;
    *text += length + 1;
    return cc_parse_int64(digits, 0, most, ret);
}

int vk_command_exit_code(const char *output) {
    const char *found = strstr(output, EXIT_CODE_PREFIX);
    const char *number = found ? found + strlen(EXIT_CODE_PREFIX) : "";
    int64_t code;

    return read_number(&number, '\n', UINT8_MAX, &code) ? (int)code : -1;
}

void vk_command_logs_call(struct vk_log_cursor from, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *words[] = {"sh",
                           "-c",
                           RUN,
                           "cocoon-command-logs",
                           script_path(arena),
                           "logs",
                           cc_arena_printf(arena, "%" PRId64, from.supervisor),
                           cc_arena_printf(arena, "%" PRId64, from.offset)};

    join((struct cc_words){0}, words, CC_ARRAY_LENGTH(words), arena, into);
}

bool vk_command_logs_parse(struct cc_buf *output, struct vk_log_cursor *cursor) {
    const char *rest = output->data;
    struct vk_log_cursor start;

    if (output->len == 0)
        return true;
    if (!read_number(&rest, ' ', INT32_MAX, &start.supervisor) || !read_number(&rest, '\n', OFFSET_MAX, &start.offset))
        return false;
    cc_buf_consume(output, (size_t)(rest - output->data));
    *cursor = (struct vk_log_cursor){start.supervisor, start.offset + (int64_t)output->len};
    return true;
}

void vk_probe_call(const struct cc_readiness_probe *probe, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *head[] = {"sh", "-c", PROBE_SCRIPT, "cocoon-probe", cc_arena_printf(arena, "%d", probe->timeout_s)};

    into->argv = probe->words.items;
    into->argc = probe->words.count;
    vk_env_wrap_command(VK_ENV_DIRECTORY, arena, into);
    join((struct cc_words){head, CC_ARRAY_LENGTH(head)}, into->argv, into->argc, arena, into);
}
