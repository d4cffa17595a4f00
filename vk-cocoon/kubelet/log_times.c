/* The VMM's log tells no time of day, but how long the VMM had run: with the start of its process that is enough. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/buf.h"
#include "base/file.h"
#include "base/text.h"
#include "kubelet/figures.h"
#include "kubelet/logs.h"

#define STAT_BYTES_MAX 4096

/* "cloud-hypervisor: 12.345678s: ...", or a smaller unit, as Rust writes a Duration; -1 = no time. */
static double line_ms(const char *line) {
    static const char start[] = "cloud-hypervisor: ";
    static const struct {
        const char *name;
        double ms;
    } units[] = {{"s:", 1000}, {"ms:", 1}, {"\xc2\xb5s:", 1e-3}, {"ns:", 1e-6}};
    const char *number = line + sizeof start - 1;
    if (!cc_text_starts_with(line, start) || *number < '0' || *number > '9')
        return -1;
    char *unit;
    double value = strtod(number, &unit);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(units); i++)
        if (cc_text_starts_with(unit, units[i].name))
            return value * units[i].ms;
    return -1;
}

bool vk_log_since(const char *text, double from_ms, size_t *ret) {
    const char *found = NULL, *end = text;
    bool has_times = false;
    for (const char *line = text; *line; line = end) {
        double ms = line_ms(line);
        end = line + strcspn(line, "\n");
        end += *end == '\n';
        has_times = has_times || ms >= 0;
        if (ms >= 0 && ms < from_ms)
            found = NULL;
        else if (ms >= 0 && !found)
            found = line;
    }
    *ret = (size_t)((found ? found : end) - text);
    return has_times || !*text;
}

/* Of the VM's process; -1 = not known. */
static int64_t age_ms_of(const struct vk_vm *vm) {
    struct timespec now;
    struct cc_buf stat cc_cleanup(cc_buf_done);
    char path[64];
    cc_buf_init(&stat, STAT_BYTES_MAX);
    snprintf(path, sizeof path, "/proc/%lld/stat", (long long)vm->pid);
    if (vm->pid <= 0 || cc_file_read(path, &stat, NULL) != 0 || clock_gettime(CLOCK_BOOTTIME, &now) != 0)
        return -1;
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / CC_NS_PER_MS - vk_figures_process_start_ms(stat.data);
}

bool vk_log_start(const struct vk_log_query *query, const struct vk_vm *vm, const char *text, size_t *ret) {
    *ret = 0;
    if (query->since_seconds <= 0 && !query->has_since_time)
        return true;
    int64_t age_ms = age_ms_of(vm);
    double since_ms = query->has_since_time ? (double)(cc_now_wall().ns - query->since_time.ns) / (double)CC_NS_PER_MS
                                            : (double)query->since_seconds * 1000;
    return age_ms >= 0 && vk_log_since(text, (double)age_ms - since_ms, ret);
}
