#include "host/tap.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/json.h"
#include "host/util.h"

json_t *nic_new(const char *vm_id, size_t index) {
    unsigned char random[4];
    char text[64];
    json_t *nic = json_object();
    random_bytes(random, sizeof random);
    snprintf(text, sizeof text, "tap%.8s-%zu", vm_id, index);
    cc_json_set_text(nic, "tap", text);
    snprintf(text, sizeof text, "02:c0:%02x:%02x:%02x:%02x", random[0], random[1], random[2], random[3]);
    cc_json_set_text(nic, "mac", text);
    return nic;
}

int tap_open(const json_t *nic, short flags) {
    struct ifreq request = {.ifr_flags = IFF_TAP | IFF_NO_PI | flags};
    int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC);
    snprintf(request.ifr_name, sizeof request.ifr_name, "%s", cc_json_text(nic, "tap"));
    /* The threads of a machine that was just killed may hold the tap a moment longer. */
    for (int tries = 0; fd < 0 || ioctl(fd, TUNSETIFF, &request); tries++) {
        if (errno != EBUSY || tries == 500)
            die("tap %s: %s (needs /dev/net/tun and CAP_NET_ADMIN)", request.ifr_name, strerror(errno));
        pause_ms(10);
    }
    return fd;
}
