#include "runtime/trust_file.h"

#include <string.h>

#include "base/alloc.h"

/* The path is relative to the top of the tree, where make runs. */
__asm__(".pushsection .rodata\n"
        ".globl vk_trust_script\n"
        "vk_trust_script:\n"
        ".incbin \"vk-cocoon/runtime/trust.sh\"\n"
        ".byte 0\n"
        ".popsection");
extern const char vk_trust_script[];

void vk_trust_input(const char *roots, struct cc_arena *arena, struct vk_exec_options *into) {
    into->input = cc_arena_printf(arena, "# BEGIN Cocoon egress CA\n%s# END Cocoon egress CA\n", roots);
    into->input_bytes = strlen(into->input);
}

void vk_trust_command(struct cc_arena *arena CC_UNUSED, struct vk_exec_options *into) {
    static const char *const words[] = {"sh", "-c", vk_trust_script, "cocoon-trust", NULL};

    into->argv = words;
    into->argc = CC_ARRAY_LENGTH(words) - 1;
}
