#include "provider/guest/linux.h"

#include <ctype.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/runtime.h"
#include "runtime/guest_calls.h"

#define FIXED_WORDS_MAX 13 /* of the command, beside those for NICs */

/* The path is relative to the top of the tree, where make runs. */
__asm__(".pushsection .rodata\n"
        ".globl vk_linux_setup_script\n"
        "vk_linux_setup_script:\n"
        ".incbin \"vk-cocoon/provider/guest/setup.sh\"\n"
        ".byte 0\n"
        ".popsection");
extern const char vk_linux_setup_script[];

bool vk_is_firecracker(const struct cc_vm_spec *spec, const struct vk_vm *vm) {
    return cc_text_equal(spec->backend, "firecracker") || cc_text_equal(vm->hypervisor, "firecracker");
}

/* Every value goes into a root shell of the guest: only what a MAC, an address or a VM name can hold. */
static const char *shell_safe(const char *text, struct cc_arena *arena) {
    char *copy = cc_arena_strdup(arena, text);
    char *to = copy;

    for (const char *from = text; *from; from++) {
        if (isalnum((unsigned char)*from) || strchr(":.-_", *from))
            *to++ = *from;
    }
    *to = '\0';
    return copy;
}

static const char *describe_nic(const struct vk_nic *nic, struct cc_arena *arena) {
    const char *mac = shell_safe(nic->mac, arena);

    return nic->is_static ? cc_arena_printf(arena, "nic=%s,%s/%d,%s", mac, shell_safe(nic->ip, arena), nic->prefix,
                                            shell_safe(nic->gateway, arena))
                          : cc_arena_printf(arena, "nic=%s,,", mac);
}

/* Returns the number of words. */
static size_t put_arguments(const struct vk_setup_request *request, struct cc_arena *arena, const char **words) {
    static const char *const origins[] = {
        [VK_ORIGIN_RESUME] = "origin=resume", [VK_ORIGIN_BOOT] = "origin=boot", [VK_ORIGIN_FORK] = "origin=fork"};
    size_t count = 0;

    words[count++] = cc_arena_printf(arena, "name=%s", shell_safe(request->spec->vm_name, arena));
    words[count++] = cc_arena_printf(arena, "vm=%s", shell_safe(request->vm->id, arena));
    words[count++] = origins[request->origin];
    for (size_t i = 0; i < request->vm->nic_count; i++)
        words[count++] = describe_nic(&request->vm->nics[i], arena);
    if (request->sets_network)
        words[count++] = "network";
    if (vk_is_firecracker(request->spec, request->vm) || cc_hypervisor_is_cocoon_qemu(request->vm->hypervisor))
        words[count++] = "keeps-nics";
    if (request->is_cloud_image)
        words[count++] = "cloud-image";
    if (request->locks_root)
        words[count++] = "lock-root";
    if (request->confirms_identity)
        words[count++] = "confirm";
    return count;
}

/* cc_arena_printf would measure the whole script first, which glibc does byte by byte. */
static const char *keep(struct cc_arena *arena, char *take_text) {
    char *text cc_cleanup(cc_free_p) = take_text;

    return cc_arena_strdup(arena, text);
}

static void setup_command(const struct vk_setup_request *request, struct cc_arena *arena,
                          struct vk_setup_command *ret) {
    const struct vk_guest_calls *calls = vk_guest_calls_of(request->vm);
    size_t head_count = calls->setup.head.count;
    const char **argv = CC_ARENA_ARRAY(arena, const char *, FIXED_WORDS_MAX + request->vm->nic_count);
    size_t argc = head_count + put_arguments(request, arena, argv + head_count);
    const uint64_t *random = request->random;
    const char *by_hand = calls->setup.by_hand;
    const char *script = calls->setup.reads_script ? vk_linux_setup_script : "";

    memcpy(argv, calls->setup.head.items, head_count * sizeof *argv);
    for (size_t i = head_count; i < argc; i++)
        by_hand = cc_arena_printf(arena, "%s %s", by_hand, argv[i]);
    /* The hint is published and used later, so it has neither the time nor the random numbers. */
    argv[argc++] = cc_arena_printf(arena, "time=%" PRId64 ".%09" PRId64, request->now.ns / CC_NS_PER_S,
                                   request->now.ns % CC_NS_PER_S);
    *ret = (struct vk_setup_command){
        .argv = argv,
        .argc = argc,
        .input = keep(arena, cc_xasprintf("seed=%016" PRIx64 "%016" PRIx64 "%016" PRIx64 "%016" PRIx64
                                          " new_id=%016" PRIx64 "%016" PRIx64 "\n%s",
                                          random[0], random[1], random[2], random[3], random[4], random[5], script)),
        .hint = *script ? keep(arena, cc_xasprintf("%s <<'END'\n%sEND\n", by_hand, script)) : by_hand,
        .reports_parts = true};
}

static const char *const no_op[] = {"true"};

const struct vk_guest_type vk_linux_guest = {.control = VK_CONTROL_FULL,
                                             .setup_command = setup_command,
                                             .agent_check = {.argv = no_op, .argc = CC_ARRAY_LENGTH(no_op)}};
