#include "provider/state/guest_space.h"

#include "meta/disk_pressure.h"
#include "meta/memory_pressure.h"

struct vk_stop_text vk_stop_text(enum vk_stop stop) {
    static const struct vk_stop_text texts[] = {
        [VK_STOP_NONE] = {"", ""},
        [VK_STOP_DISK_FULL] = {CC_REASON_DISK_FULL,
                               "the guest is paused because its host's disk is nearly full; it continues when there is "
                               "space: free some, or delete guests or snapshots"},
        [VK_STOP_DISK_ERROR] = {CC_REASON_DISK_ERROR,
                                "the guest is paused because its host cannot write or read its disk; it continues when "
                                "that works again: check the host's kernel log and file system"},
        [VK_STOP_FROZEN] = {CC_REASON_VM_FROZEN,
                            "the VM is frozen because its QEMU holds far more in files than the guest's size, and may "
                            "be compromised: inspect the host, and then suspend or delete the guest"},
        [VK_STOP_MEMORY] = {CC_REASON_MEMORY_PRESSURE,
                            "the guest is paused because its host is short of memory; it continues when there is "
                            "enough, here or on another host: suspend or delete other guests, or wait"},
    };

    return texts[stop];
}
