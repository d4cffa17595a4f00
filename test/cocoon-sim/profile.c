/* Which release of cocoon is simulated. COCOON_SIM_PROFILE=older is v0.4.1, and the default, newer, is v0.7.7. */
#include "sim.h"

#include "base/text.h"

bool profile_is(const char *name) {
    const char *profile = env_or("COCOON_SIM_PROFILE", "newer");
    if (!cc_text_equal(profile, "older") && !cc_text_equal(profile, "newer") && !cc_text_equal(profile, "cocoon-qemu"))
        die("COCOON_SIM_PROFILE: must be older, newer or cocoon-qemu");
    return cc_text_equal(profile, name);
}

bool profile_is_older(void) {
    return profile_is("older");
}

bool profile_lacks(const char *verb_or_flag) {
    static const char *const added_later[] = {
        "hibernate",       "reconcile-stale-create", "--cpu-weight",  "--cpu-quota-us",
        "--cpu-period-us", "--restore-mode",         "--interactive", "--hugepages",
        "--mergeable",     "--no-balloon",           "--no-watchdog"};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(added_later); i++)
        if (cc_text_equal(added_later[i], verb_or_flag))
            return profile_is_older();
    return cc_text_equal(verb_or_flag, "--mounts") && !profile_is("cocoon-qemu");
}
