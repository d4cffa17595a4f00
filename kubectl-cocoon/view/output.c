#include "view/output.h"

#include <stdlib.h>
#include <string.h>

#include <yaml.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

bool kc_output_is_document(enum kc_output output) {
    return output == KC_OUTPUT_JSON || output == KC_OUTPUT_YAML;
}

static bool is_control(char c) {
    return (unsigned char)c < ' ' || c == 0x7f;
}

void kc_print_inline(FILE *out, const char *text) {
    for (; *text; text++)
        fputc(is_control(*text) ? ' ' : *text, out);
}

void kc_print_table(FILE *out, const char *const *cells, size_t rows, size_t columns, bool omits_titles) {
    size_t *widths cc_cleanup(cc_free_p) = cc_xcalloc(columns, sizeof *widths);

    for (size_t row = 0; row < rows; row++)
        for (size_t column = 0; column < columns; column++)
            if (strlen(cells[row * columns + column]) > widths[column])
                widths[column] = strlen(cells[row * columns + column]);
    for (size_t row = omits_titles ? 1 : 0; row < rows; row++) {
        for (size_t column = 0; column < columns; column++) {
            const char *cell = cells[row * columns + column];

            kc_print_inline(out, cell);
            if (column + 1 < columns)
                fprintf(out, "%*s", (int)(widths[column] - strlen(cell)) + 3, "");
        }
        fputc('\n', out);
    }
}

const char *kc_size_text(int64_t bytes, struct cc_arena *arena) {
    static const char *const units[] = {"Ki", "Mi", "Gi", "Ti"};
    double size = (double)bytes / 1024;
    size_t unit = 0;

    for (; size >= 1000 && unit + 1 < CC_ARRAY_LENGTH(units); unit++)
        size /= 1024;
    return size < 0 ? "-" : cc_arena_printf(arena, "%.*f%s", size < 10, size, units[unit]);
}

/* libyaml quotes what would break the syntax, but not what a reader would take for a boolean, null, number or date. */
static bool stays_a_string(const char *text) {
    static const char *const reserved[] = {"true", "false", "null", "yes", "no", "on", "off", "y", "n"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(reserved); i++) {
        if (cc_text_equal_fold(text, reserved[i]))
            return false;
    }
    return (*text >= 'a' && *text <= 'z') || (*text >= 'A' && *text <= 'Z') || *text == '/';
}

static bool emit_scalar(yaml_emitter_t *emitter, const char *text, bool is_plain) {
    yaml_event_t event;

    return yaml_scalar_event_initialize(&event, NULL, NULL, (yaml_char_t *)text, (int)strlen(text), 1, 1,
                                        is_plain ? YAML_ANY_SCALAR_STYLE : YAML_DOUBLE_QUOTED_SCALAR_STYLE) &&
           yaml_emitter_emit(emitter, &event);
}

/* The recursion is bounded by CC_JSON_DEPTH_MAX, which every parsed document has passed. */
static bool emit(yaml_emitter_t *emitter, const json_t *value);

static bool emit_mapping(yaml_emitter_t *emitter, const json_t *object) {
    yaml_event_t event;
    const char *key;
    json_t *value;
    bool ok = yaml_mapping_start_event_initialize(&event, NULL, NULL, 1, YAML_BLOCK_MAPPING_STYLE) &&
              yaml_emitter_emit(emitter, &event);

    json_object_foreach ((json_t *)object, key, value)
        ok = ok && emit_scalar(emitter, key, stays_a_string(key)) && emit(emitter, value);
    return ok && yaml_mapping_end_event_initialize(&event) && yaml_emitter_emit(emitter, &event);
}

static bool emit_sequence(yaml_emitter_t *emitter, const json_t *array) {
    yaml_event_t event;
    bool ok = yaml_sequence_start_event_initialize(&event, NULL, NULL, 1, YAML_BLOCK_SEQUENCE_STYLE) &&
              yaml_emitter_emit(emitter, &event);

    for (size_t i = 0; ok && i < json_array_size(array); i++)
        ok = emit(emitter, json_array_get(array, i));
    return ok && yaml_sequence_end_event_initialize(&event) && yaml_emitter_emit(emitter, &event);
}

static bool emit(yaml_emitter_t *emitter, const json_t *value) {
    if (json_is_object(value))
        return emit_mapping(emitter, value);
    if (json_is_array(value))
        return emit_sequence(emitter, value);
    if (json_is_string(value))
        return emit_scalar(emitter, json_string_value(value), stays_a_string(json_string_value(value)));
    char *text cc_cleanup(cc_free_p) = json_dumps(value, JSON_ENCODE_ANY);
    return text && emit_scalar(emitter, text, true);
}

/* jansson holds only valid UTF-8, so this fails only when the stream does, and ferror() says that. */
static void print_yaml(FILE *out, const json_t *value) {
    yaml_emitter_t emitter;
    yaml_event_t event;

    if (!yaml_emitter_initialize(&emitter))
        return;
    yaml_emitter_set_output_file(&emitter, out);
    yaml_emitter_set_unicode(&emitter, 1);
    yaml_emitter_set_width(&emitter, -1);
    if (yaml_stream_start_event_initialize(&event, YAML_UTF8_ENCODING) && yaml_emitter_emit(&emitter, &event) &&
        yaml_document_start_event_initialize(&event, NULL, NULL, NULL, 1) && yaml_emitter_emit(&emitter, &event) &&
        emit(&emitter, value) && yaml_document_end_event_initialize(&event, 1) && yaml_emitter_emit(&emitter, &event))
        yaml_emitter_flush(&emitter);
    yaml_emitter_delete(&emitter);
}

void kc_print_document(FILE *out, enum kc_output output, const json_t *value) {
    if (output == KC_OUTPUT_YAML) {
        print_yaml(out, value);
        return;
    }
    char *text cc_cleanup(cc_free_p) = json_dumps(value, JSON_INDENT(4));
    fprintf(out, "%s\n", text);
}

const char *kc_error_text(const struct cc_err *err, struct cc_arena *arena) {
    char tail[24];
    char *message = cc_arena_strdup(arena, err->msg);

    for (char *at = message; *at; at++)
        if (is_control(*at) && *at != '\n')
            *at = ' ';
    if (err->status == 0 || err->reason[0] == '\0')
        return cc_arena_printf(arena, "error: %s", message);
    /* "get CocoonSet default/x: <the server's own words> (HTTP 404)" */
    const char *own = strstr(message, ": ");
    char *text = cc_arena_strdup(arena, own ? own + 2 : message);
    snprintf(tail, sizeof tail, " (HTTP %d)", err->status);
    if (cc_text_ends_with(text, tail))
        text[strlen(text) - strlen(tail)] = '\0';
    return cc_arena_printf(arena, "Error from server (%s): %s", err->reason, text);
}
