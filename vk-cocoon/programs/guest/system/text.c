#include "system/text.h"

#include <errno.h>
#include <stdarg.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

void cg_free_p(void *pointer) {
    free(*(void **)pointer);
}

void *cg_resize(void *memory, size_t bytes) {
    void *resized = realloc(memory, bytes ? bytes : 1);

    if (!resized)
        abort();
    return resized;
}

char *cg_format(const char *format, ...) {
    va_list arguments;
    char *text;

    va_start(arguments, format);
    if (vasprintf(&text, format, arguments) < 0)
        abort();
    va_end(arguments);
    return text;
}

bool cg_fail(const char *format, ...) {
    int cause = errno;
    char operation[512];
    va_list arguments;

    va_start(arguments, format);
    vsnprintf(operation, sizeof operation, format, arguments);
    va_end(arguments);
    dprintf(STDERR_FILENO, "cocoon-guest: %s: %s\n", operation, strerror(cause));
    errno = cause;
    return false;
}

bool cg_equal(const char *a, const char *b) {
    return strcmp(a, b) == 0;
}

char *cg_after(const char *text, const char *prefix) {
    size_t length = strlen(prefix);

    return strncmp(text, prefix, length) == 0 ? (char *)text + length : NULL;
}

char *cg_field(char **rest, const char *separators) {
    return *rest ? strsep(rest, separators) : "";
}

bool cg_copy(char *to, size_t capacity, const char *from) {
    size_t length = strlen(from);

    if (length >= capacity)
        return false;
    memmove(to, from, length + 1);
    return true;
}

uint64_t cg_hash(const void *data, size_t bytes) {
    uint64_t hash = 0xcbf29ce484222325;

    for (size_t i = 0; i < bytes; i++)
        hash = (hash ^ ((const uint8_t *)data)[i]) * 0x100000001b3;
    return hash;
}

bool cg_parse_number(const char *text, uint64_t most, uint64_t *ret) {
    uint64_t number = 0;

    do {
        if (*text < '0' || *text > '9' || ckd_mul(&number, number, 10) || ckd_add(&number, number, *text - '0') ||
            number > most)
            return false;
    } while (*++text);
    *ret = number;
    return true;
}

void cg_words_add(struct cg_words *words, const char *word) {
    size_t bytes = strlen(word) + 1;

    /* The capacity doubles whenever the count reaches a power of two. */
    if ((words->count & (words->count - 1)) == 0)
        words->items = cg_resize(words->items, (2 * words->count + 2) * sizeof *words->items);
    words->items[words->count++] = memcpy(cg_resize(NULL, bytes), word, bytes);
    words->items[words->count] = NULL;
}

void cg_words_extend(struct cg_words *words, char *const *list) {
    while (list && *list)
        cg_words_add(words, *list++);
}

void cg_words_split(struct cg_words *words, const char *data, size_t bytes) {
    for (size_t at = 0; at < bytes && memchr(data + at, '\0', bytes - at); at += strlen(data + at) + 1)
        cg_words_add(words, data + at);
}

void cg_words_done(struct cg_words *words) {
    for (size_t i = 0; i < words->count; i++)
        free(words->items[i]);
    free(words->items);
    *words = (struct cg_words){0};
}
