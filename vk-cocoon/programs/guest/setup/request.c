#include "setup/request.h"

#include <arpa/inet.h>
#include <netinet/ether.h>
#include <string.h>

#include "setup/clock.h"

static bool parse_nic(char *text, struct cg_nic *ret) {
    char *mac = cg_field(&text, ","), *address = cg_field(&text, ","), *gateway = cg_field(&text, ",");
    uint64_t prefix;

    if (strlen(mac) != strlen("00:00:00:00:00:00") || !ether_aton_r(mac, &ret->mac))
        return false;
    if (!address[0])
        return true;
    if (inet_pton(AF_INET, cg_field(&address, "/"), &ret->address.ip) != 1 ||
        !cg_parse_number(cg_field(&address, ""), 32, &prefix))
        return false;
    ret->address.mask = htonl((uint32_t)(UINT64_MAX << (32 - prefix)));
    return !gateway[0] || inet_pton(AF_INET, gateway, &ret->address.gateway) == 1;
}

static bool parse_word(char *word, struct cg_setup_request *request) {
    char *value;

    if ((value = cg_after(word, "name=")))
        return !strpbrk(value, " \t\n#") && cg_copy(request->name, sizeof request->name, value);
    if ((value = cg_after(word, "vm=")))
        return cg_copy(request->vm, sizeof request->vm, value);
    if ((value = cg_after(word, "time=")))
        return cg_clock_parse(value, &request->time);
    if ((value = cg_after(word, "nic=")))
        return request->nics.count < CG_NICS_MAX && parse_nic(value, &request->nics.items[request->nics.count++]);
    request->is_boot |= cg_equal(word, "origin=boot");
    request->nics.are_kept |= cg_equal(word, "keeps-nics");
    request->confirms |= cg_equal(word, "confirm");
    request->locks_root |= cg_equal(word, "lock-root");
    return true;
}

bool cg_setup_request_parse(size_t count, char **words, char *input, struct cg_setup_request *ret) {
    *ret = (struct cg_setup_request){.seed = "", .new_id = ""};
    for (size_t i = 0; i < count; i++) {
        if (!parse_word(words[i], ret))
            return false;
    }
    while (input) {
        const char *word = cg_field(&input, " \n"), *value;

        /* A word without its separator may have been cut short. */
        if (input && (value = cg_after(word, "seed=")))
            ret->seed = value;
        if (input && (value = cg_after(word, "new_id=")))
            ret->new_id = value;
    }
    return ret->name[0] && ret->vm[0];
}
