#include "runtime/cli_help.h"

#include <stdio.h>
#include <string.h>

#include "base/text.h"

static const char *next_line(const char *line) {
    const char *end = strchr(line, '\n');

    return end ? end + 1 : NULL;
}

static const char *line_starting(const char *text, const char *prefix) {
    while (text && !cc_text_starts_with(text, prefix))
        text = next_line(text);
    return text;
}

static const char *skip_blanks(const char *at) {
    return at + strspn(at, " \t");
}

static bool starts_with_word(const char *at, const char *word) {
    size_t bytes = strlen(word);

    return strncmp(at, word, bytes) == 0 && (at[bytes] == '\0' || strchr(" \t\r\n,[", at[bytes]));
}

bool vk_help_has_verb(const char *help, const char *verb) {
    const char *line = line_starting(help, "Usage:");

    while (line && (line = next_line(line)) && *line == ' ') {
        const char *program = skip_blanks(line);

        if (starts_with_word(skip_blanks(program + strcspn(program, " \n")), verb))
            return true;
    }
    return false;
}

/* An entry is "  -o, --output string   text" or "      --name string   text". */
bool vk_help_has_flag(const char *help, const char *flag) {
    for (const char *line = line_starting(help, "Flags:"); line; line = next_line(line)) {
        const char *at = skip_blanks(line);

        if (starts_with_word(at, flag))
            return true;
        if (at[0] == '-' && at[1] != '\0' && at[2] == ',' && starts_with_word(skip_blanks(at + 3), flag))
            return true;
    }
    return false;
}

static void word_after(const char *output, const char *label, char ret[VK_CLI_VERSION_BYTES]) {
    const char *line = line_starting(output, label);
    const char *word = line ? skip_blanks(line + strlen(label)) : "";
    int bytes = 0;

    while (bytes < VK_CLI_VERSION_BYTES - 1 && word[bytes] > ' ' && word[bytes] <= '~')
        bytes++;
    snprintf(ret, VK_CLI_VERSION_BYTES, "%.*s", bytes, word);
}

bool vk_version_is_of_qemu(const char *output) {
    return line_starting(output, "Hypervisor:") != NULL;
}

void vk_version_parse(const char *output, char ret[VK_CLI_VERSION_BYTES]) {
    word_after(output, "Version:", ret);
    if (!*ret)
        snprintf(ret, VK_CLI_VERSION_BYTES, "unknown");
}
