/* The words after a verb. Each call removes what it reads; results point into the words. */
#ifndef CQ_CLI_ARGUMENTS_H
#define CQ_CLI_ARGUMENTS_H

#include <stdbool.h>
#include <stdint.h>

struct arguments {
    int count;
    char **words;
};
/* Returns the exit status. */
typedef int verb_fn(struct arguments *arguments);

/* "--name value" or "--name=value"; NULL when absent. */
const char *take_option(struct arguments *arguments, const char *name);
bool take_flag(struct arguments *arguments, const char *name);
int64_t take_number(struct arguments *arguments, const char *flag, int64_t min, int64_t max, int64_t fallback);
/* In bytes. */
int64_t take_size(struct arguments *arguments, const char *flag, int64_t fallback);
/* Exactly count words must be left, none of them an option. */
void expect_words(const struct arguments *arguments, int count, const char *usage);

#endif
