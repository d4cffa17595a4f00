/* Memory, strings and messages. Allocation never returns NULL: it ends the process. */
#ifndef CG_SYSTEM_TEXT_H
#define CG_SYSTEM_TEXT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CG_LENGTH(array) (sizeof(array) / sizeof *(array))
#define CG_AUTO_FREE __attribute__((cleanup(cg_free_p)))

void cg_free_p(void *pointer);
void *cg_resize(void *memory, size_t bytes) __attribute__((returns_nonnull));
/* The caller frees the result. */
char *cg_format(const char *format, ...) __attribute__((format(printf, 1, 2), returns_nonnull));
/* Prints the operation and errno's text on stderr. Returns false, and keeps errno. */
bool cg_fail(const char *format, ...) __attribute__((format(printf, 1, 2)));

bool cg_equal(const char *a, const char *b);
/* What follows the prefix, or NULL. */
char *cg_after(const char *text, const char *prefix);
/* As strsep, but "" after the last field. */
char *cg_field(char **rest, const char *separators);
/* Returns false, and changes nothing, if the string does not fit. */
bool cg_copy(char *to, size_t capacity, const char *from);
/* FNV-1a: detects changes, not attacks. */
uint64_t cg_hash(const void *data, size_t bytes);
/* Decimal digits only. */
bool cg_parse_number(const char *text, uint64_t most, uint64_t *ret);

/* A list that owns its strings. `items` ends with NULL, and is NULL while the list is empty. */
struct cg_words {
    char **items;
    size_t count;
};
void cg_words_add(struct cg_words *words, const char *word);
/* `list` ends with NULL, or is NULL. */
void cg_words_extend(struct cg_words *words, char *const *list);
/* Adds each NUL-terminated record. An unterminated rest is ignored. */
void cg_words_split(struct cg_words *words, const char *data, size_t bytes);
void cg_words_done(struct cg_words *words);

#endif
