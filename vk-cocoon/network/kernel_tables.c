#include "network/kernel_tables.h"

#include <arpa/inet.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define LINE_BYTES 256
#define COLUMNS 8

/* Splits the line in place. A column that it lacks is "". */
static void split(char *line, const char *ret[COLUMNS]) {
    char *rest = NULL;

    for (size_t i = 0; i < COLUMNS; i++)
        ret[i] = cc_text_or(strtok_r(i == 0 ? line : NULL, " \t", &rest), "");
}

bool vk_is_neighbor(const char *ip, const char *mac) {
    enum { ADDRESS = 0, FLAGS = 2, MAC = 3 };
    FILE *table = fopen("/proc/self/net/arp", "re");
    const char *columns[COLUMNS];
    char line[LINE_BYTES];
    bool is_found = false;

    while (table && !is_found && fgets(line, sizeof line, table)) {
        split(line, columns);
        /* An entry that has failed keeps its MAC, and loses its flags. */
        is_found = cc_text_equal(columns[ADDRESS], ip) && !cc_text_equal(columns[FLAGS], "0x0") &&
                   cc_text_equal_fold(columns[MAC], mac);
    }
    if (table)
        cc_ignore(fclose(table), "it was only read");
    return is_found;
}

/* The kernel prints an in_addr_t as a hexadecimal number, without converting its byte order. */
static bool parse_address(const char *text, in_addr_t *ret) {
    uint32_t big_endian = 0;
    size_t count = 0;

    if (strlen(text) != 2 * sizeof big_endian || text[strspn(text, "0123456789ABCDEF")] != '\0' ||
        !OPENSSL_hexstr2buf_ex((unsigned char *)&big_endian, sizeof big_endian, &count, text, '\0'))
        return false;
    *ret = ntohl(big_endian);
    return true;
}

bool vk_routes_cover(const char *routes, const char *ip) {
    enum { DESTINATION = 1, MASK = 7 };
    char *text cc_cleanup(cc_free_p) = cc_xstrdup(routes), *rest = text;
    const char *columns[COLUMNS];
    in_addr_t address = 0, destination = 0, mask = 0;

    if (inet_pton(AF_INET, ip, &address) != 1)
        return false;
    strsep(&rest, "\n"); /* the headings */
    while (rest) {
        split(strsep(&rest, "\n"), columns);
        if (parse_address(columns[DESTINATION], &destination) && parse_address(columns[MASK], &mask) &&
            (address & mask) == destination)
            return true;
    }
    return false;
}
