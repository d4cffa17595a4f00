#include "init/command_line.h"

#include <arpa/inet.h>
#include <string.h>

#include "disks/mount_table.h"
#include "system/text.h"

#define TIMEOUT_S 10
#define TIMEOUT_S_MAX 3600

static in_addr_t ip_of(const char *text) {
    in_addr_t ip;

    return inet_pton(AF_INET, text, &ip) == 1 ? ip : 0;
}

static void parse_ip(char *text, struct cg_command_line *line) {
    enum { IP, SERVER, GATEWAY, MASK, NAME, DEVICE, METHOD, DNS0, DNS1, FIELDS };
    const char *fields[FIELDS];
    uint64_t position;

    for (size_t i = 0; i < FIELDS; i++)
        fields[i] = cg_field(&text, ":");
    const char *number = fields[DEVICE][0] ? cg_after(fields[DEVICE], "eth") : "0";

    if (!number || !cg_parse_number(number, CG_NICS_MAX - 1, &position) || !ip_of(fields[IP]))
        return;
    line->addresses[position] = (struct cg_address){ip_of(fields[IP]), ip_of(fields[MASK]), ip_of(fields[GATEWAY])};
    if (!line->resolvers[0]) {
        line->resolvers[0] = ip_of(fields[DNS0]);
        line->resolvers[1] = ip_of(fields[DNS1]);
    }
}

bool cg_command_line_parse(char *text, struct cg_command_line *ret) {
    char *layers = NULL, *mounts = NULL;

    *ret = (struct cg_command_line){
        .cow = "", .hostname = "localhost", .timeout_s = TIMEOUT_S, .hash = cg_hash(text, strlen(text))};
    while (text) {
        char *word = cg_field(&text, " \t\n"), *value;

        if ((value = cg_after(word, "cocoon.layers=")))
            layers = value;
        else if ((value = cg_after(word, "cocoon.cow=")))
            ret->cow = value;
        else if ((value = cg_after(word, "cocoon.hostname=")) && value[0])
            ret->hostname = value;
        else if ((value = cg_after(word, "cocoon.timeout=")))
            cg_parse_number(value, TIMEOUT_S_MAX, &ret->timeout_s);
        else if ((value = cg_after(word, CG_MOUNTS_PARAMETER)))
            mounts = value;
        else if ((value = cg_after(word, "ip=")))
            parse_ip(value, ret);
    }
    ret->states_mounts = mounts != NULL;
    if (mounts && !cg_parse_number(mounts, CG_MOUNTS_MAX, &ret->mount_count))
        return false;
    while (layers) {
        const char *layer = cg_field(&layers, ",");

        if (!layer[0] || ret->layer_count == CG_LAYERS_MAX)
            return false;
        ret->layers[ret->layer_count++] = layer;
    }
    return ret->layer_count > 0 && ret->cow[0];
}
