#include "runtime/guest_calls.h"

#include <inttypes.h>
#include <string.h>

#include "base/alloc.h"
#include "runtime/env_file.h"
#include "runtime/image_name.h"
#include "runtime/trust_file.h"

static void call(const char *const *head, size_t head_count, struct cc_words rest, struct cc_arena *arena,
                 struct vk_exec_options *into) {
    const char **argv = CC_ARENA_ARRAY(arena, const char *, head_count + rest.count + 2);

    argv[0] = VK_GUEST_PROGRAM;
    into->argv = argv;
    into->argc = 1;
    for (size_t i = 0; i < head_count; i++)
        argv[into->argc++] = head[i];
    for (size_t i = 0; i < rest.count; i++)
        argv[into->argc++] = rest.items[i];
}

static void plain_write_variables(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"env-write"}, 1, (struct cc_words){0}, arena, into);
}

static void plain_write_any_variables(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"env-write-any"}, 1, (struct cc_words){0}, arena, into);
}

static void plain_remove_variables(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"env-remove"}, 1, (struct cc_words){0}, arena, into);
}

/* cocoon-guest gives them to every exec. */
static void plain_apply_variables(struct cc_arena *arena CC_UNUSED, struct vk_exec_options *into CC_UNUSED) {}

static void plain_trust(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"trust"}, 1, (struct cc_words){0}, arena, into);
}

static const char *mode_of(const struct cc_command *command) {
    if (!command->uses_entrypoint)
        return command->words.count > 0 ? "own" : "none";
    return command->words.count > 0 || command->has_working_dir ? "image" : "default";
}

static void plain_ensure(const struct vk_command_request *request, struct cc_arena *arena,
                         struct vk_exec_options *into) {
    const char *mode = mode_of(&request->command);
    const char *directory = request->command.has_working_dir ? request->command.working_dir : "";
    struct vk_command_request identity = *request;

    /* The same words are another command behind an ENTRYPOINT. */
    identity.command.working_dir = cc_arena_printf(arena, "%s%s", mode, directory);
    const char *head[] = {"ensure", vk_command_id(&identity, arena), request->needs_variables ? "required" : "optional",
                          directory, mode};

    call(head, CC_ARRAY_LENGTH(head), request->command.words, arena, into);
}

static void plain_logs(struct vk_log_cursor from, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *head[] = {"logs", cc_arena_printf(arena, "%" PRId64, from.supervisor),
                          cc_arena_printf(arena, "%" PRId64, from.offset)};

    call(head, CC_ARRAY_LENGTH(head), (struct cc_words){0}, arena, into);
}

static void plain_probe(const struct cc_readiness_probe *probe, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *head[] = {"probe", cc_arena_printf(arena, "%d", probe->timeout_s)};

    call(head, CC_ARRAY_LENGTH(head), probe->words, arena, into);
}

static const char *seconds_of(struct cc_wall time, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%" PRId64 ".%09" PRId64, time.ns / CC_NS_PER_S, time.ns % CC_NS_PER_S);
}

static void plain_set_clock(struct cc_wall now, struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"clock", seconds_of(now, arena)}, 2, (struct cc_words){0}, arena, into);
}

static void plain_trim(struct cc_arena *arena, struct vk_exec_options *into) {
    call((const char *[]){"trim"}, 1, (struct cc_words){0}, arena, into);
}

static const char *PLAIN_SETUP[] = {VK_GUEST_PROGRAM, "setup"};

static const struct vk_guest_calls PLAIN = {
    .has_guest_program = true,
    .runs_entrypoint = true,
    .setup = {.head = {.items = PLAIN_SETUP, .count = CC_ARRAY_LENGTH(PLAIN_SETUP)},
              .by_hand = VK_GUEST_PROGRAM " setup",
              .network_remedy = ""},
    .parse_command = cc_image_command_parse,
    .write_variables = plain_write_variables,
    .write_any_variables = plain_write_any_variables,
    .remove_variables = plain_remove_variables,
    .apply_variables = plain_apply_variables,
    .trust = plain_trust,
    .ensure = plain_ensure,
    .logs = plain_logs,
    .probe = plain_probe,
    .set_clock = plain_set_clock,
    .trim = plain_trim,
};

static void script_write_variables(struct cc_arena *arena, struct vk_exec_options *into) {
    vk_env_write_command(VK_ENV_DIRECTORY, arena, into);
}

static void script_remove_variables(struct cc_arena *arena, struct vk_exec_options *into) {
    vk_env_remove_command(VK_ENV_DIRECTORY, arena, into);
}

static void script_apply_variables(struct cc_arena *arena, struct vk_exec_options *into) {
    vk_env_wrap_command(VK_ENV_DIRECTORY, arena, into);
}

/* The date of busybox takes no fraction. */
static void script_set_clock(struct cc_wall now, struct cc_arena *arena, struct vk_exec_options *into) {
    const char *words[] = {"sh", "-c",
                           "[ \"$(date +%s)\" -ge \"${1%.*}\" ] || date -u -s \"@$1\" || date -u -s \"@${1%.*}\"",
                           "cocoon-clock", seconds_of(now, arena)};
    const char **argv = CC_ARENA_ARRAY(arena, const char *, CC_ARRAY_LENGTH(words) + 1);

    memcpy(argv, words, sizeof words);
    into->argv = argv;
    into->argc = CC_ARRAY_LENGTH(words);
}

/* The script arrives on stdin and ends with an exit of its own, so input that was cut short is no success. */
static const char *SCRIPT_SETUP[] = {"sh", "-c", "eval \"$(cat)\"; exit 1", "cocoon-setup"};

static const struct vk_guest_calls SCRIPTS = {
    .setup = {.head = {.items = SCRIPT_SETUP, .count = CC_ARRAY_LENGTH(SCRIPT_SETUP)},
              .by_hand = "sh -s --",
              .reads_script = true,
              .network_remedy = "; it needs systemd-networkd and ip"},
    .parse_command = cc_command_parse,
    .write_variables = script_write_variables,
    .remove_variables = script_remove_variables,
    .apply_variables = script_apply_variables,
    .trust = vk_trust_command,
    .ensure = vk_command_ensure_call,
    .logs = vk_command_logs_call,
    .probe = vk_probe_call,
    .set_clock = script_set_clock,
};

const struct vk_guest_calls *vk_guest_calls_of(const struct vk_vm *vm) {
    return vm && vk_image_is_plain(vm->image) ? &PLAIN : &SCRIPTS;
}
