#include "machine/cpu.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sockets.h"
#include "host/util.h"
#include "machine/child.h"
#include "machine/program.h"

#define QUERY_S 20
#define RESPONSES_BYTES_MAX (1 << 20)
#define CPUINFO_LINE_BYTES 8192
/* The flags of /proc/cpuinfo that running code depends on. The others describe the host's kernel, microcode or power
 * management, and an update that drops one of them must not strand a snapshot. Stored snapshots and pods name these, so
 * the list must not shrink. */
#define NEEDED_FEATURES                                                                                                \
    "^(pni|sse.*|ssse3|avx.*|amx_.*|xsave.*|xgetbv1|fma4?|f16c|xop|tbm|bmi[12]|abm|adx|popcnt|movbe|movdir.*|cx16|"    \
    "lahf_lm|v?aes|v?pclmulqdq|gfni|sha_ni|rdrand|rdseed|rdtscp|rdpid|clflushopt|clwb|clzero|serialize|waitpkg|rtm|"   \
    "pku|fsgsbase|smep|smap|umip|pcid|invpcid|pdpe1gb|la57|nx)$"

json_t *cpu_identity(void) {
    int fd cc_cleanup(cc_fd_close_p) = open_file("/proc", "cpuinfo", O_RDONLY);
    json_t *values = json_array();
    for (char line[256]; read_line(fd, line, sizeof line) && *line;)
        if (matches("^(vendor_id|cpu family|model)\t*: ", line))
            json_array_append_new(values, json_string(strchr(line, ':') + 2));
    return values;
}

bool cpu_is_intel(void) {
    json_t *identity cc_cleanup(cc_json_decref_p) = cpu_identity();
    return cc_text_equal(json_string_value(json_array_get(identity, 0)), "GenuineIntel");
}

json_t *cpu_features(void) {
    int fd cc_cleanup(cc_fd_close_p) = open_file("/proc", "cpuinfo", O_RDONLY);
    json_t *features = json_object();
    for (char line[CPUINFO_LINE_BYTES]; read_line(fd, line, sizeof line) && *line;)
        for (char *rest = matches("^flags\t*: ", line) ? line : NULL, *word; (word = strsep(&rest, " "));)
            if (matches(NEEDED_FEATURES, word))
                cc_json_set_bool(features, word, true);
    return features;
}

const char *cpu_boot_model(void) {
    const char *model = env_or("COCOON_QEMU_CPU_MODEL", "host");
    if (cc_text_equal(model, "host"))
        return "";
    if (!matches(CPU_MODEL_PATTERN, model))
        die("COCOON_QEMU_CPU_MODEL=\"%s\": must be host, or " CPU_MODEL_RULE, model);
    return model;
}

/* QEMU's responses, one on each line. The caller frees them. With a cpu, that QEMU has a machine which never runs. */
static char *run_commands(const char *commands, const char *cpu) {
    const char *const words[] = {QEMU_PROGRAM,
                                 "-nodefaults",
                                 "-no-user-config",
                                 "-display",
                                 "none",
                                 "-accel",
                                 "kvm",
                                 "-qmp",
                                 "stdio",
                                 "-S",
                                 "-machine",
                                 cpu ? "q35" : "none",
                                 cpu ? "-cpu" : NULL,
                                 cpu,
                                 NULL};
    int output cc_cleanup(cc_fd_close_p) = memfd_create("output", MFD_CLOEXEC), input[2];
    char *text = cc_xcalloc(1, RESPONSES_BYTES_MAX + 1);
    if (pipe2(input, O_CLOEXEC) || !write_all(input[1], commands, strlen(commands)))
        die("ask QEMU about the CPU: %m");
    struct child child = {
        .words = words, .files = {input[0], output}, .file_count = 2, .uses_kvm = true, .ends_with_caller = true};
    if (child_wait_at_most(child_start(&child), QUERY_S) != 0 || pread(output, text, RESPONSES_BYTES_MAX, 0) < 0)
        *text = '\0';
    close(input[0]);
    close(input[1]);
    return text;
}

static json_t *query_with(const char *cpu, const char *command, json_t *take_arguments) {
    json_t *request cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:o*}", "execute", command, "id", command, "arguments", take_arguments);
    char *query cc_cleanup(cc_free_p) = cc_json_dump(request);
    char *commands cc_cleanup(cc_free_p) = cc_xasprintf("{'execute':'qmp_capabilities'}%s{'execute':'quit'}", query);
    char *text cc_cleanup(cc_free_p) = run_commands(commands, cpu);
    for (char *rest = text, *line; (line = strsep(&rest, "\n"));) {
        json_t *response cc_cleanup(cc_json_decref_p) = json_loads(line, 0, NULL);
        if (cc_text_equal(cc_json_text(response, "id"), command))
            return json_incref(json_object_get(response, "return"));
    }
    return NULL;
}

json_t *cpu_query(const char *command, json_t *take_arguments) {
    return query_with(NULL, command, take_arguments);
}

json_t *cpu_unavailable_features(const char *cpu) {
    return query_with(
        cpu, "qom-get",
        json_pack("{s:s,s:s}", "path", "/machine/unattached/device[0]", "property", "unavailable-features"));
}

static json_t *usable_of(const json_t *definitions) {
    json_t *models = json_object();
    for (size_t i = 0; i < json_array_size(definitions); i++) {
        const json_t *model = json_array_get(definitions, i), *missing = cc_json_member(model, "unavailable-features");
        const char *name = cc_text_or(cc_json_text(model, "name"), "");
        if (missing && json_array_size(missing) == 0 && matches(CPU_MODEL_PATTERN, name))
            cc_json_set_bool(models, name, true);
    }
    return models;
}

json_t *cpu_usable_models(void) {
    json_t *definitions cc_cleanup(cc_json_decref_p) = cpu_query("query-cpu-definitions", NULL);
    return definitions ? usable_of(definitions) : NULL;
}
