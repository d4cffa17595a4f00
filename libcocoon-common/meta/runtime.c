#include "meta/runtime.h"

#include "api/enums.h"
#include "base/text.h"

bool cc_hypervisor_is_cocoon_qemu(const char *hypervisor) {
    return hypervisor && cc_text_starts_with(hypervisor, "qemu-");
}

const char *cc_backend_of_hypervisor(const char *hypervisor) {
    return cc_hypervisor_is_cocoon_qemu(hypervisor) ? cc_enum_default(CC_ENUM_BACKEND, "") : hypervisor;
}
