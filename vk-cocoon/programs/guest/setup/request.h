/* The arguments and input of `setup`, as vk-cocoon/provider/guest/setup.sh describes them. */
#ifndef CG_SETUP_REQUEST_H
#define CG_SETUP_REQUEST_H

#include <time.h>

#include "setup/machine.h"

#define CG_SETUP_INPUT_BYTES_MAX 1024

struct cg_setup_request {
    char name[CG_NAME_BYTES], vm[CG_NAME_BYTES];
    struct timespec time;
    struct cg_nics nics;
    bool is_boot, confirms, locks_root;
    const char *seed, *new_id; /* in the input; "" if absent */
};
/* Modifies the words and the input. Unknown words are ignored; a malformed one, or no name or vm, returns false. */
bool cg_setup_request_parse(size_t count, char **words, char *input, struct cg_setup_request *ret);

#endif
