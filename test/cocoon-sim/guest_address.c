/* Which address a guest has. One that uses DHCP follows its lease. One with a static NIC has the address that is on its
 * disk, and so has one under Firecracker, whose NIC a clone cannot replace: a clone keeps its source's address until it
 * is set up from inside. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define ADDRESS_OFFSET 512
#define ADDRESS_BYTES 16

static const json_t *first_nic(const json_t *vm) {
    return json_array_get(json_object_get(vm, "network_configs"), 0);
}

static bool is_firecracker(const json_t *vm) {
    return cc_text_equal(cc_json_text(vm, "hypervisor"), "firecracker");
}

static int open_disk(const char *directory) {
    char path[PATH_BYTES];
    path_of(path, "%s/cow.raw", directory);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0640);
    if (fd < 0)
        die("%s: %s", path, strerror(errno));
    return fd;
}

void guest_address_store(const char *directory, const char *address) {
    char field[ADDRESS_BYTES] = {0};
    int fd = open_disk(directory);
    snprintf(field, sizeof field, "%s", address);
    if (pwrite(fd, field, sizeof field, ADDRESS_OFFSET) != sizeof field)
        die("disk in %s: %s", directory, strerror(errno));
    close(fd);
}

/* NULL when the disk has none. Caller frees. */
static char *stored_address(const char *directory) {
    char field[ADDRESS_BYTES + 1] = {0};
    int fd = open_disk(directory);
    bool is_read = pread(fd, field, ADDRESS_BYTES, ADDRESS_OFFSET) == ADDRESS_BYTES;
    close(fd);
    return is_read && matches("^[0-9]+(\\.[0-9]+){3}$", field) ? cc_xstrdup(field) : NULL;
}

char *guest_address(const json_t *vm) {
    const json_t *nic = first_nic(vm);
    char directory[PATH_BYTES];
    if (!nic)
        return NULL;
    guest_dir(directory, vm);
    bool is_static = json_object_get(nic, "network") != NULL;
    char *own = lease_grant(cc_json_text(nic, "mac"));
    char *stored = is_static || is_firecracker(vm) ? stored_address(directory) : NULL;
    /* A Linux learns its static address when it boots. Windows has none until its serial console is told one. */
    if (stored || (is_static && cc_json_bool(cc_json_member(vm, "config"), "windows"))) {
        free(own);
        return stored;
    }
    guest_address_store(directory, own);
    return own;
}

/* The address that the script configures for the NIC; NULL when it configures none. Caller frees. */
static char *configured_address(const json_t *vm, const char *mac, const char *script) {
    char *match cc_cleanup(cc_free_p) = cc_xasprintf("MACAddress=%s\\n\\n[Network]\\n", mac);
    char *set_mac cc_cleanup(cc_free_p) = cc_xasprintf("ip link set dev eth0 address %s", mac);
    const char *section = strstr(script, match);
    if (!cc_text_contains(script, "systemctl restart systemd-networkd") ||
        (is_firecracker(vm) && !cc_text_contains(script, set_mac)))
        return NULL;
    if (cc_text_contains(script, "cloud-init init"))
        return lease_grant(mac);
    if (!section)
        return NULL;
    section += strlen(match);
    if (cc_text_starts_with(section, "Address="))
        return cc_xstrndup(section + strlen("Address="), strcspn(section + strlen("Address="), "/"));
    return cc_text_starts_with(section, "DHCP=") ? lease_grant(mac) : NULL;
}

static int take_address(const json_t *vm, const char *address) {
    char directory[PATH_BYTES];
    if (!address || guest_is_idle_wanted())
        return 0;
    guest_dir(directory, vm);
    char *before cc_cleanup(cc_free_p) = stored_address(directory);
    if (!network_set_address((pid_t)cc_json_int(vm, "pid", 0), address))
        return 1;
    guest_address_store(directory, address);
    network_forget_neighbour(address);
    network_forget_neighbour(before);
    return 0;
}

int guest_address_set_up(const json_t *vm, const char *script) {
    const json_t *nic = first_nic(vm);
    char *address cc_cleanup(cc_free_p) = nic ? configured_address(vm, cc_json_text(nic, "mac"), script) : NULL;
    return take_address(vm, address);
}

/* The rest of the first word with that prefix, or NULL. */
static const char *argument(int count, char **words, const char *prefix) {
    for (int i = 0; i < count; i++)
        if (cc_text_starts_with(words[i], prefix))
            return words[i] + strlen(prefix);
    return NULL;
}

int guest_address_configure(const json_t *vm, int count, char **words) {
    const char *mac = cc_json_text(first_nic(vm), "mac");
    if (!mac || !argument(count, words, "network") || (is_firecracker(vm) && !argument(count, words, "keeps-nics")))
        return 0;
    char *prefix cc_cleanup(cc_free_p) = cc_xasprintf("nic=%s,", mac);
    const char *given = argument(count, words, prefix);
    if (!given)
        return 0;
    char *address cc_cleanup(cc_free_p) = *given == ',' ? lease_grant(mac) : cc_xstrndup(given, strcspn(given, "/"));
    return take_address(vm, address);
}
