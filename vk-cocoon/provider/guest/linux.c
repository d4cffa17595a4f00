#include "provider/guest/linux.h"

#include <ctype.h>

#include "base/buf.h"
#include "base/text.h"

#define SCRIPT_BYTES_MAX ((size_t)64 * 1024)

bool vk_is_firecracker(const struct cc_vm_spec *spec, const struct vk_vm *vm) {
    return cc_text_equal(spec->backend, "firecracker") || cc_text_equal(vm->hypervisor, "firecracker");
}

static const char *without_colons(const char *mac, struct cc_arena *arena) {
    char *text = cc_arena_strdup(arena, mac);
    char *to = text;

    for (const char *from = mac; *from; from++) {
        if (*from != ':')
            *to++ = *from;
    }
    *to = '\0';
    return text;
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

static void add_network_file(struct cc_buf *script, const struct vk_nic *nic, struct cc_arena *arena) {
    const char *mac = shell_safe(nic->mac, arena);

    cc_buf_printf(script, "printf '[Match]\\nMACAddress=%s\\n\\n[Network]\\n", mac);
    if (nic->is_static)
        cc_buf_printf(script, "Address=%s/%d\\nGateway=%s\\n", shell_safe(nic->ip, arena), nic->prefix,
                      shell_safe(nic->gateway, arena));
    else
        cc_buf_puts(script, "DHCP=ipv4\\n\\n[DHCPv4]\\nClientIdentifier=mac\\n");
    cc_buf_printf(script, "' > /etc/systemd/network/10-%s.network\n", without_colons(mac, arena));
}

static const char *linux_script(const struct cc_vm_spec *spec, const struct vk_vm *vm, bool is_cloud_image,
                                struct cc_arena *arena) {
    struct cc_buf script cc_cleanup(cc_buf_done);

    cc_buf_init(&script, SCRIPT_BYTES_MAX); /* VK_NICS_MAX files fit many times */
    cc_buf_printf(&script, "echo 3 > /proc/sys/vm/drop_caches\necho %s > /etc/hostname\n",
                  shell_safe(spec->vm_name, arena));
    for (size_t i = 0; i < vm->nic_count && vk_is_firecracker(spec, vm); i++)
        cc_buf_printf(&script,
                      "ip link set dev eth%zu down && ip link set dev eth%zu address %s && ip link set dev eth%zu up\n",
                      i, i, shell_safe(vm->nics[i].mac, arena), i);
    cc_buf_puts(&script, "rm -f /etc/systemd/network/10-*.network\n");
    if (is_cloud_image) {
        cc_buf_puts(&script, "cloud-init clean --logs --seed --configs network && cloud-init init --local && "
                             "cloud-init init\n"
                             "cloud-init modules --mode=config && systemctl restart systemd-networkd");
    } else {
        for (size_t i = 0; i < vm->nic_count; i++)
            add_network_file(&script, &vm->nics[i], arena);
        cc_buf_puts(&script, "systemctl restart systemd-networkd");
    }
    return cc_arena_strndup(arena, script.data, script.len);
}

static void setup_command(const struct cc_vm_spec *spec, const struct vk_vm *vm, bool is_cloud_image,
                          struct cc_arena *arena, struct vk_setup_command *ret) {
    const char *script = linux_script(spec, vm, is_cloud_image, arena);

    *ret = (struct vk_setup_command){.argv = {"sh", "-c", script}, .argc = 3, .hint = script};
}

const struct vk_guest_type vk_linux_guest = {.control = VK_CONTROL_FULL, .setup_command = setup_command};
