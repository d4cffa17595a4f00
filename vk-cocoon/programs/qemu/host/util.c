#include "host/util.h"

#include <poll.h>
#include <regex.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <time.h>

#include "base/alloc.h"
#include "base/text.h"

#define ID_ALPHABET "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
#define ID_LENGTH 26

void die_with(int status, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    fputs("Error: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    exit(status);
}

const char *env_or(const char *name, const char *fallback) {
    return cc_text_or(getenv(name), fallback);
}

bool matches(const char *pattern, const char *text) {
    regex_t compiled;
    if (regcomp(&compiled, pattern, REG_EXTENDED | REG_NOSUB))
        die("regular expression %s", pattern);
    bool is_match = regexec(&compiled, text, 0, NULL, 0) == 0;
    regfree(&compiled);
    return is_match;
}

void random_bytes(void *ret, size_t count) {
    if (getrandom(ret, count, 0) != (ssize_t)count)
        die("getrandom: %m");
}

char *new_id(void) {
    unsigned char bytes[ID_LENGTH];
    random_bytes(bytes, sizeof bytes);
    char *id = cc_xcalloc(1, sizeof bytes + 1);
    for (size_t i = 0; i < sizeof bytes; i++)
        id[i] = ID_ALPHABET[bytes[i] & 31];
    return id;
}

bool is_id(const char *text) {
    return strspn(text, ID_ALPHABET) == ID_LENGTH && !text[ID_LENGTH];
}

char *now_text(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    struct tm parts;
    gmtime_r(&now.tv_sec, &parts);
    char text[64];
    strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%S", &parts);
    return cc_xasprintf("%s.%09ldZ", text, now.tv_nsec);
}

void print_json(const json_t *value) {
    char *text cc_cleanup(cc_free_p) = json_dumps(value, JSON_INDENT(2));
    puts(text);
}

void pause_ms(int ms) {
    poll(NULL, 0, ms);
}
