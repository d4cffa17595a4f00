/* The first line as the kernel's command line and as the words of `setup`, and the rest as the latter's input. */
#include <string.h>

#include "fuzz/fuzz.h"
#include "init/command_line.h"
#include "setup/request.h"

static void check_command_line(struct fuzz_input input) {
    char *text CG_AUTO_FREE = fuzz_line(&input);
    struct cg_command_line line;

    if (!cg_command_line_parse(text, &line))
        return;
    fuzz_require(line.cow[0] && line.hostname[0] && line.layer_count > 0 && line.layer_count <= CG_LAYERS_MAX);
    for (size_t i = 0; i < line.layer_count; i++)
        fuzz_require(line.layers[i][0] && !strchr(line.layers[i], ','));
}

static void check_setup(struct fuzz_input input) {
    char *line CG_AUTO_FREE = fuzz_line(&input);
    char *rest CG_AUTO_FREE = fuzz_rest(&input, NULL);
    struct cg_setup_request request;
    struct cg_words words = {0};

    for (char *at = line; at;)
        cg_words_add(&words, cg_field(&at, " "));
    if (cg_setup_request_parse(words.count, words.items, rest, &request)) {
        fuzz_require(request.name[0] && request.vm[0] && request.nics.count <= CG_NICS_MAX);
        fuzz_require(request.time.tv_sec >= 0 && request.time.tv_nsec < 1000000000);
    }
    cg_words_done(&words);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    check_command_line(fuzz_input_of(data, size));
    check_setup(fuzz_input_of(data, size));
    return 0;
}
