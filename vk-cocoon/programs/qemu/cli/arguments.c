#include "cli/arguments.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "host/util.h"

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

void expect_words(const struct arguments *arguments, int count, const char *usage) {
    for (int i = 0; i < arguments->count; i++)
        if (arguments->words[i][0] == '-' && arguments->words[i][1])
            die("unknown flag: %s (usage: %s)", arguments->words[i], usage);
    if (arguments->count != count)
        die("%d arguments, want %d (usage: %s)", arguments->count, count, usage);
}

/* "1G" means 2^30 here, as cocoon reads it; plain digits are bytes. */
int64_t take_size(struct arguments *arguments, const char *flag, int64_t fallback) {
    static const char units[] = "KMGT";
    const char *text = take_option(arguments, flag);
    if (!text)
        return fallback;
    char *digits cc_cleanup(cc_free_p) = cc_xstrdup(text);
    size_t length = strlen(digits);
    const char *unit = length ? strchr(units, digits[length - 1]) : NULL;
    int shift = unit ? 10 * (int)(unit - units + 1) : 0;
    if (unit)
        digits[length - 1] = '\0';
    int64_t value;
    if (!cc_parse_int64(digits, 0, INT64_MAX >> shift, &value))
        die("invalid %s \"%s\": invalid size: '%s'", flag, text, text);
    return value << shift;
}
