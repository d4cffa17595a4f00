/* Lines as the command line of `kubectl cocoon`: what is accepted has valid names and bounded times, and every refusal
 * says why. The parser needs only the library, so its source is included. */
#include "../../kubectl-cocoon/args/arguments.c"
#include "../../kubectl-cocoon/args/credentials.c"
#include "../../kubectl-cocoon/args/domains.c"
#include "../../kubectl-cocoon/args/sandbox_commands.c"
#include "../../kubectl-cocoon/args/sizes.c"

#include "base/alloc.h"
#include "base/arena.h"
#include "fuzz/fuzz.h"

#define ARGUMENTS_MAX (KC_NAMES_MAX + 8)

/* A node accepts each entry. */
static void check_domains(const struct kc_credential_arguments *given) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress parsed = {0};
    json_t *domains = NULL;

    fuzz_require(kc_domains_parse(given, &domains, NULL) == 0);
    json_t *egress cc_cleanup(cc_json_decref_p) = json_pack("{s:o}", "domains", domains);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(egress);

    fuzz_require(cc_egress_parse(text, &arena, &parsed, NULL) == 0 && parsed.count == json_array_size(domains));
}

static void check_copy(const struct kc_session_arguments *session) {
    const char *start = session->remote + session->name_offset;
    char *name cc_cleanup(cc_free_p) = cc_xstrndup(start, strcspn(start, ":"));

    fuzz_require(cc_name_is_dns1123_subdomain(name) && start[strlen(name)] == ':');
    fuzz_require(!strchr(session->local_path, ':') || strchr("./", session->local_path[0]));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    char *argv[ARGUMENTS_MAX + 1] = {cc_arena_strdup(&arena, "kubectl-cocoon")};
    struct kc_arguments arguments;
    struct cc_err err = {0};
    int argc = 1;

    while (input.at < input.end && argc < ARGUMENTS_MAX) {
        char *line cc_cleanup(cc_free_p) = fuzz_line(&input);
        argv[argc++] = cc_arena_strdup(&arena, line);
    }
    int rc = kc_arguments_parse(argc, argv, &arguments, &err);
    fuzz_require_error(rc, &err);
    if (rc != 0 || kc_command_script(arguments.command))
        return 0;
    fuzz_require(arguments.timeout_ms > 0 && arguments.timeout_ms <= KC_TIMEOUT_MAX_MS);
    fuzz_require(arguments.request_timeout_ms >= 0 && arguments.request_timeout_ms <= KC_TIMEOUT_MAX_MS);
    fuzz_require(arguments.ttl_s >= 0 && arguments.ttl_s <= INT32_MAX);
    fuzz_require(!arguments.node || cc_name_is_dns1123_subdomain(arguments.node));
    fuzz_require((arguments.command != KC_MIGRATE && arguments.command != KC_RESTORE) || arguments.name_count == 2);
    fuzz_require(arguments.command != KC_SNAPSHOT || arguments.name_count == 1 || arguments.name_count == 2);
    fuzz_require(arguments.command != KC_FORK || arguments.name_count >= (arguments.fork_count > 0 ? 1 : 2));
    fuzz_require(arguments.fork_count >= 0 && arguments.fork_count <= KC_FORKS_MAX && arguments.help_topic <= KC_HELP);
    fuzz_require(arguments.command != KC_CLAIM || arguments.name_count == 1);
    fuzz_require(!arguments.claim.command == (arguments.claim.command_count == 0));
    for (int i = 0; i < arguments.claim.env.count; i++)
        fuzz_require(strchr(arguments.claim.env.items[i], '=') || kc_command_runs_program(arguments.command));
    fuzz_require(kc_arguments_command(argc, argv) == arguments.command);
    if (arguments.command == KC_CREATE)
        check_domains(&arguments.credential);
    if (arguments.command == KC_CP)
        check_copy(&arguments.session);
    fuzz_require(!kc_command_is_session(arguments.command) || arguments.name_count == (arguments.command != KC_CP));
    /* Without a name these commands change every set of the namespace. */
    if (arguments.command == KC_SUSPEND || arguments.command == KC_WAKE || arguments.command == KC_DELETE)
        fuzz_require(arguments.name_count > 0 || arguments.all || arguments.selector);
    /* Its names are a path and an image, and reach no API server. */
    fuzz_require(arguments.command != KC_IMAGE_LOAD || arguments.name_count == 1 || arguments.name_count == 2);
    for (int i = 0; arguments.command != KC_HELP && arguments.command != KC_IMAGE_LOAD && i < arguments.name_count; i++)
        fuzz_require(cc_name_is_dns1123_subdomain(arguments.names[i]));
    return 0;
}
