#include "sim.h"

#include <errno.h>
#include <regex.h>
#include <signal.h>
#include <string.h>

#include "base/text.h"

static void remove_words(struct arguments *arguments, int at, int count) {
    memmove(arguments->words + at, arguments->words + at + count,
            (size_t)(arguments->count - at - count) * sizeof *arguments->words);
    arguments->count -= count;
}

/* Words after "--" belong to the guest's command. */
static int option_limit(const struct arguments *arguments) {
    for (int i = 0; i < arguments->count; i++)
        if (strcmp(arguments->words[i], "--") == 0)
            return i;
    return arguments->count;
}

const char *take_option(struct arguments *arguments, const char *name) {
    size_t length = strlen(name);
    for (int i = 0; i < option_limit(arguments); i++) {
        char *word = arguments->words[i];
        if (strncmp(word, name, length) == 0 && word[length] == '=') {
            remove_words(arguments, i, 1);
            return word + length + 1;
        }
        if (strcmp(word, name) != 0)
            continue;
        if (i + 1 >= arguments->count)
            die("flag needs an argument: %s", name);
        const char *value = arguments->words[i + 1];
        remove_words(arguments, i, 2);
        return value;
    }
    return NULL;
}

bool take_flag(struct arguments *arguments, const char *name) {
    for (int i = 0; i < option_limit(arguments); i++) {
        if (strcmp(arguments->words[i], name) != 0)
            continue;
        remove_words(arguments, i, 1);
        return true;
    }
    return false;
}

int64_t take_number(struct arguments *arguments, const char *flag, int64_t min, int64_t max, int64_t fallback) {
    const char *text = take_option(arguments, flag);
    int64_t value = fallback;
    if (text && !cc_parse_int64(text, min, max, &value))
        die("invalid argument \"%s\" for \"%s\" flag: must be %lld-%lld", text, flag, (long long)min, (long long)max);
    return value;
}

bool matches(const char *pattern, const char *text) {
    regex_t compiled;
    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB))
        die("regular expression %s", pattern);
    bool is_match = regexec(&compiled, text, 0, NULL, 0) == 0;
    regfree(&compiled);
    return is_match;
}

void expect_words(const struct arguments *arguments, int count, const char *usage) {
    for (int i = 0; i < arguments->count; i++)
        if (arguments->words[i][0] == '-' && arguments->words[i][1])
            die("unknown flag: %s (usage: %s)", arguments->words[i], usage);
    if (arguments->count != count)
        die("%d arguments, want %d (usage: %s)", arguments->count, count, usage);
}

int main(int argc, char **argv) {
    signal(SIGPIPE, SIG_IGN);
    if (argc == 3 && strcmp(argv[1], "guest") == 0)
        return guest_main(argv[2]);
    if (argc == 3 && strcmp(argv[1], "net-daemon") == 0)
        return network_daemon_main(argv[2]);
    if (cc_text_starts_with(program_invocation_short_name, "cocoon-macos"))
        return macos_main(argc - 1, argv + 1);
    return commands_main(argc - 1, argv + 1);
}
