/* The annotations of a command and a probe, and what a guest responds about its command. */
#include <string.h>

#include "fuzz/fuzz.h"
#include "runtime/command_calls.h"

static void check_probe(const struct cc_readiness_probe *probe) {
    fuzz_require(probe->period_s > 0 && probe->timeout_s > 0 && probe->timeout_s <= 60);
    fuzz_require(probe->kind == CC_PROBE_EXEC ? probe->words.count > 0 : probe->port > 0 && probe->port <= UINT16_MAX);
    fuzz_require(probe->kind != CC_PROBE_HTTP || (probe->target[0] == '/' && !strpbrk(probe->target, " \r\n#\\")));
    for (size_t i = 0; i < probe->header_count; i++)
        fuzz_require(!strpbrk(probe->headers[i].key, " :\r\n") && !strpbrk(probe->headers[i].value, "\r\n"));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_pod_ports ports = {&(struct cc_pod_port){"web", "TCP", 80}, 1};
    struct cc_buf text cc_cleanup(cc_buf_done);
    struct vk_log_cursor cursor = {0};
    struct cc_readiness_probe probe;
    struct cc_command command;

    cc_buf_init(&text, size + 1);
    cc_buf_append(&text, data, size);
    if (cc_command_parse(text.data, &arena, &command, NULL) == 0)
        fuzz_require(command.words.count > 0 && *command.words.items[0] && command.working_dir[0] == '/');
    if (cc_image_command_parse(text.data, &arena, &command, NULL) == 0)
        fuzz_require((command.uses_entrypoint || command.words.count > 0) && command.working_dir[0] == '/');
    if (cc_readiness_probe_parse(text.data, &ports, &arena, &probe, NULL) == 0)
        check_probe(&probe);
    fuzz_require(vk_command_exit_code(text.data) <= UINT8_MAX);
    if (vk_command_logs_parse(&text, &cursor))
        fuzz_require(cursor.offset >= (int64_t)text.len);
    return 0;
}
