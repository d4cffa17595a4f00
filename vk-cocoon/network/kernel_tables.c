#include "network/kernel_tables.h"

#include <arpa/inet.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/text.h"

#define LINE_BYTES 256

bool vk_is_neighbor(const char *ip, const char *mac) {
    FILE *table = fopen("/proc/self/net/arp", "re");
    char line[LINE_BYTES], address[16], flags[16], hardware[18];
    bool is_found = false;

    while (table && !is_found && fgets(line, sizeof line, table))
        is_found = sscanf(line, "%15s %*s %15s %17s", address, flags, hardware) == 3 && cc_text_equal(address, ip) &&
                   (strtoul(flags, NULL, 16) & ATF_COM) && cc_text_equal_fold(hardware, mac);
    if (table)
        cc_ignore(fclose(table), "it was only read");
    return is_found;
}

bool vk_routes_cover(const char *routes, const char *ip) {
    struct in_addr address;
    char destination[9], mask[9];

    if (inet_pton(AF_INET, ip, &address) != 1)
        return false;
    /* The first line has the headings. The numbers are the bytes of an address, read as an integer of the host. */
    for (const char *at = strchr(routes, '\n'); at; at = strchr(at + 1, '\n')) {
        char line[LINE_BYTES];

        snprintf(line, sizeof line, "%.*s", (int)strcspn(at + 1, "\n"), at + 1);
        if (sscanf(line, "%*s %8[0-9A-F] %*s %*s %*s %*s %*s %8[0-9A-F]", destination, mask) == 2 &&
            (address.s_addr & strtoul(mask, NULL, 16)) == strtoul(destination, NULL, 16))
            return true;
    }
    return false;
}
