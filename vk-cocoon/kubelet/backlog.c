#include "kubelet/backlog.h"

#include <string.h>
#include <sys/param.h>

size_t vk_backlog_take(struct cc_buf *backlog, size_t *taken, void *bytes, size_t capacity) {
    size_t count = MIN(backlog->len - *taken, capacity);
    memcpy(bytes, backlog->data + *taken, count);
    *taken += count;
    if (*taken >= backlog->len - *taken) {
        cc_buf_consume(backlog, *taken);
        *taken = 0;
    }
    return count;
}
