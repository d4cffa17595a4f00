#include "agent/message.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "agent/base64.h"
#include "serial/chunk.h"
#include "system/io.h"

#define READ_BYTES ((size_t)256 << 10)
#define ENVELOPE_BYTES 64

void cg_message_done(struct cg_message *message) {
    cg_words_done(&message->argv);
    cg_words_done(&message->env);
    free(message->decoded);
    *message = (struct cg_message){0};
}

static bool decode_data(const char *text, size_t length, struct cg_message *message) {
    message->data = message->decoded = cg_resize(message->decoded, length / 4 * 3);
    return cg_base64_decode(text, length, message->decoded, &message->bytes);
}

/* Bulk input in its usual spelling bypasses the JSON parser, which would take most of an upload's time. */
static bool parse_usual_input(const char *line, size_t length, struct cg_message *message) {
    static const char head[] = "{\"type\":\"stdin\",\"data\":\"";
    size_t skipped = sizeof head - 1;

    if (length < skipped + 2 || memcmp(line, head, skipped) != 0 || memcmp(line + length - 2, "\"}", 2) != 0 ||
        !decode_data(line + skipped, length - skipped - 2, message))
        return false;
    message->type = CG_MESSAGE_STDIN;
    return true;
}

static bool is_absent_or(const json_t *value, json_type type) {
    return !value || json_is_null(value) || json_typeof(value) == type;
}

static bool parse_object(json_t *object, struct cg_message *message) {
    static const char *const types[] = {"", "exec", "reseed", "stdin", "stdin_close"};
    json_t *argv = json_object_get(object, "argv"), *env = json_object_get(object, "env");
    json_t *data = json_object_get(object, "data"), *value;
    const char *type = json_string_value(json_object_get(object, "type")), *name;
    size_t i;

    if (!type || !is_absent_or(argv, JSON_ARRAY) || !is_absent_or(env, JSON_OBJECT) || !is_absent_or(data, JSON_STRING))
        return false;
    for (i = 0; i < CG_LENGTH(types); i++) {
        if (cg_equal(type, types[i]))
            message->type = (enum cg_message_type)i;
    }
    message->wants_chunks = json_is_true(json_object_get(object, "chunks"));
    message->wants_join = json_is_true(json_object_get(object, "join"));
    json_array_foreach (argv, i, value) {
        if (!json_is_string(value))
            return false;
        cg_words_add(&message->argv, json_string_value(value));
    }
    json_object_foreach (env, name, value) {
        if (!json_is_string(value) || !name[0] || strchr(name, '='))
            return false;
        char *variable CG_AUTO_FREE = cg_format("%s=%s", name, json_string_value(value));

        cg_words_add(&message->env, variable);
    }
    return decode_data(json_string_value(data), json_string_length(data), message);
}

bool cg_message_parse(const char *line, size_t length, struct cg_message *ret) {
    *ret = (struct cg_message){0};
    if (parse_usual_input(line, length, ret))
        return true;
    json_t *object = json_loadb(line, length, 0, NULL);
    bool is_valid = parse_object(object, ret);

    json_decref(object);
    if (!is_valid)
        cg_message_done(ret);
    return is_valid;
}

static enum cg_next next_part(struct cg_reader *reader, struct cg_message *ret) {
    if (reader->chunk_left == 0) {
        if (reader->end - reader->start < CG_CHUNK_HEADER_BYTES)
            return CG_NEXT_INCOMPLETE;
        reader->chunk_left = cg_chunk_length((const uint8_t *)reader->buffer + reader->start);
        reader->start += CG_CHUNK_HEADER_BYTES;
    }
    *ret = (struct cg_message){.type = CG_MESSAGE_STDIN,
                               .data = (const uint8_t *)reader->buffer + reader->start,
                               .bytes = MIN(reader->chunk_left, reader->end - reader->start)};
    reader->chunk_left -= ret->bytes;
    reader->searched = reader->start += ret->bytes;
    return CG_NEXT_MESSAGE;
}

enum cg_next cg_reader_next(struct cg_reader *reader, struct cg_message *ret) {
    if (reader->has_chunks && reader->start < reader->end &&
        (reader->chunk_left > 0 || reader->buffer[reader->start] == STDIN_FILENO))
        return next_part(reader, ret);
    size_t start = reader->start, fresh = reader->end - reader->searched;
    const char *newline = fresh ? memchr(reader->buffer + reader->searched, '\n', fresh) : NULL;

    reader->searched = newline ? (size_t)(newline - reader->buffer) : reader->end;
    size_t length = reader->searched - start;

    if (length > CG_MESSAGE_BYTES_MAX)
        return CG_NEXT_INVALID;
    if (!newline)
        return CG_NEXT_INCOMPLETE;
    reader->start = ++reader->searched;
    return cg_message_parse(reader->buffer + start, length, ret) ? CG_NEXT_MESSAGE : CG_NEXT_INVALID;
}

bool cg_reader_fill(struct cg_reader *reader) {
    if (reader->start > 0) {
        reader->end -= reader->start;
        reader->searched -= reader->start;
        memmove(reader->buffer, reader->buffer + reader->start, reader->end);
        reader->start = 0;
    }
    if (reader->end == reader->capacity)
        reader->buffer = cg_resize(reader->buffer, reader->capacity += READ_BYTES);
    ssize_t count = read(reader->fd, reader->buffer + reader->end, reader->capacity - reader->end);

    if (count > 0)
        reader->end += (size_t)count;
    return count > 0;
}

bool cg_send_data(int fd, const char *type, const void *data, size_t bytes) {
    char line[CG_BASE64_LENGTH(CG_LINE_DATA_BYTES) + ENVELOPE_BYTES];
    char *end = line + snprintf(line, ENVELOPE_BYTES, "{\"type\":\"%s\",\"data\":\"", type);

    end = mempcpy(cg_base64_encode(data, bytes, end), "\"}\n", 3);
    return cg_write_all(fd, line, (size_t)(end - line));
}

bool cg_send_started(int fd, int pid, bool has_chunks) {
    return dprintf(fd, "{\"type\":\"started\",\"pid\":%d%s}\n", pid, has_chunks ? ",\"chunks\":true" : "") > 0;
}

bool cg_send_joined(int fd) {
    return dprintf(fd, "{\"type\":\"joined\"}\n") > 0;
}

bool cg_send_exit(int fd, int code) {
    return dprintf(fd, "{\"type\":\"exit\",\"exit_code\":%d}\n", code) > 0;
}

bool cg_send_error(int fd, const char *operation, const char *cause) {
    return dprintf(fd, "{\"type\":\"error\",\"message\":\"%s: %s\"}\n", operation, cause) > 0;
}
