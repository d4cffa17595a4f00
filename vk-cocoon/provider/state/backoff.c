#include "provider/state/backoff.h"

int64_t vk_backoff_ms(int64_t last_ms, int64_t first_ms, int64_t longest_ms) {
    if (last_ms == 0)
        return first_ms;
    return last_ms > longest_ms / 2 ? longest_ms : last_ms * 2;
}
