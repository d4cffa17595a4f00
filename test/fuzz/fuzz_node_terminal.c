/* The resize channel gives the same size however it is split. */
#include <string.h>

#include "fuzz/fuzz.h"
#include "kubelet/terminal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct vk_terminal whole = {0}, split = {0};
    uint8_t a[VK_TERMINAL_HEADER_BYTES], b[VK_TERMINAL_HEADER_BYTES];

    vk_terminal_feed(&whole, data, size);
    for (size_t i = 0; i < size; i++)
        vk_terminal_feed(&split, data + i, 1);
    fuzz_require(whole.is_resized == (whole.rows > 0) && whole.is_resized == (whole.columns > 0));
    vk_terminal_header(&whole, 1, a);
    vk_terminal_header(&split, 1, b);
    fuzz_require(memcmp(a, b, sizeof a) == 0 && !whole.is_resized);
    return 0;
}
