/* A frame from a guest's tap: nothing beyond it is read, and its first bytes decide. */
#include "fuzz/fuzz.h"
#include "network/frames.h"

static bool is_host(struct in_addr address) {
    return address.s_addr & 1;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct vk_frames frames = {.mac = {{2, 0, 0, 0, 0, 1}}, .probed.liveness = 22, .is_host = is_host};
    bool has_data = vk_frame_carries_data(&frames, data, size);

    fuzz_require(vk_frame_carries_data(&frames, data, size < VK_FRAME_HEADER_BYTES ? size : VK_FRAME_HEADER_BYTES) ==
                 has_data);
    return 0;
}
