#include "runtime/host_memory.h"

#include <string.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

#define MEMINFO_BYTES_MAX 65536
#define FIELD "MemAvailable:"

int64_t vk_host_available_memory(void) {
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};
    int64_t kib = 0;

    cc_buf_init(&text, MEMINFO_BYTES_MAX);
    const char *at = cc_file_read("/proc/meminfo", &text, NULL) == 0 && text.data ? strstr(text.data, FIELD) : NULL;

    if (!at)
        return 0;
    at += strlen(FIELD);
    at += strspn(at, " ");
    char *digits cc_cleanup(cc_free_p) = cc_xstrndup(at, strcspn(at, " \n"));

    return cc_parse_int64(digits, 0, INT64_MAX / 1024, &kib) ? kib * 1024 : 0;
}
