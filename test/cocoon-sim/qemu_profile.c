/* With COCOON_SIM_PROFILE=cocoon-qemu, the simulated host introduces itself as that runtime. The node agent then does
 * what it does only there, such as periodic copies. Guests, saves and images stay those of the simulated CLI. */
#include "sim.h"

#include <stdio.h>
#include <string.h>

#include "data_images.h"
#include "meta/mounts.h"
#include "meta/qemu_description.h"

#define HYPERVISOR "qemu-kvm"

const char *profile_hypervisor(void) {
    return profile_is("cocoon-qemu") ? HYPERVISOR : "cloud-hypervisor";
}

bool profile_answers(int argc, char **argv) {
    if (!profile_is("cocoon-qemu") || argc < 3)
        return false;
    if (strcmp(argv[1], "host") == 0 && strcmp(argv[2], "describe") == 0)
        puts("{\"" CC_QEMU_VERSION "\":\"sim\",\"" CC_QEMU_HYPERVISOR "\":\"" HYPERVISOR "\",\"" CC_QEMU_PLATFORM
             "\":\"" HYPERVISOR "\",\"" CC_QEMU_LIMITS_CPU "\":true,\"" CC_QEMU_DRAFTS "\":true,\"" CC_QEMU_MOUNTS
             "\":true}");
    else if (strcmp(argv[1], "disk") == 0 && strcmp(argv[2], "inspect") == 0)
        puts("{\"platform\":\"" HYPERVISOR "\"}");
    else
        return data_image_answers(argc, argv);
    return true;
}
