#include "names/requests.h"

#include <ctype.h>
#include <strings.h>

#include "base/text.h"

#define NOT_HTTP "it is not a well-formed HTTP/1 request"
#define NOT_CHUNKED "its chunked HTTP body is malformed"
#define VERSION "HTTP/1."
#define SCHEME "http://"
#define DIGITS "0123456789"
#define CHUNK_DIGITS_MAX 16 /* of 64 bits */

/* --- words -------------------------------------------------------------------------------------------------------- */

static void add_to_word(struct vk_requests *requests, char byte) {
    if (requests->word_bytes == VK_REQUEST_WORD_BYTES)
        return;
    requests->word[requests->word_bytes++] = byte;
    requests->word[requests->word_bytes] = '\0';
}

static void begin_part(struct vk_requests *requests, enum vk_request_part part) {
    requests->part = part;
    requests->word_bytes = 0;
    requests->word[0] = '\0';
}

static bool is_word(const struct vk_requests *requests, const char *text) {
    return cc_text_equal_fold(requests->word, text);
}

static bool is_blank(char byte) {
    return byte == ' ' || byte == '\t';
}

static bool is_of_token(char byte) {
    return isgraph((unsigned char)byte) && !strchr("()<>@,;:\\\"/[]?={}", byte);
}

/* The host and the optional port with which the word ends. */
static void read_authority(struct vk_requests *requests, size_t start, struct vk_reading *reading) {
    const char *text = requests->word + start, *end = text + strcspn(text, ":");

    if (requests->word_bytes < VK_REQUEST_WORD_BYTES && (!*end || !end[1 + strspn(end + 1, DIGITS)]) &&
        vk_name_read(text, (size_t)(end - text), requests->name))
        reading->name = requests->name;
    else
        reading->problem = "its HTTP host is not a valid name";
}

/* --- the request line --------------------------------------------------------------------------------------------- */

static void read_method(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    if (is_of_token(byte))
        add_to_word(requests, byte);
    else if (byte != ' ' || requests->word_bytes == 0 || is_word(requests, "PRI")) /* which begins HTTP/2 */
        reading->problem = NOT_HTTP;
    else if (is_word(requests, "CONNECT"))
        reading->problem = "its HTTP method is CONNECT";
    else
        begin_part(requests, VK_REQUEST_TARGET);
}

static void read_target(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    bool has_scheme = strncasecmp(requests->word, SCHEME, strlen(SCHEME)) == 0;

    if (has_scheme && strchr("/? ", byte)) {
        read_authority(requests, strlen(SCHEME), reading);
        begin_part(requests, byte == ' ' ? VK_REQUEST_VERSION : VK_REQUEST_PATH);
    } else if (byte == '/' && requests->word_bytes == 0) {
        begin_part(requests, VK_REQUEST_PATH);
    } else if (byte != ' ') {
        add_to_word(requests, byte);
    } else if (is_word(requests, "*")) {
        begin_part(requests, VK_REQUEST_VERSION);
    } else {
        reading->problem = NOT_HTTP;
    }
}

/* A server may split the line at any white space (RFC 9112, section 3). */
static void read_path(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    if (byte == ' ')
        begin_part(requests, VK_REQUEST_VERSION);
    else if (isspace((unsigned char)byte))
        reading->problem = NOT_HTTP;
}

static void end_request_line(struct vk_requests *requests, struct vk_reading *reading) {
    if (requests->word_bytes != strlen(VERSION) + 1 || !cc_text_starts_with(requests->word, VERSION) ||
        !isdigit((unsigned char)requests->word[strlen(VERSION)]))
        reading->problem = NOT_HTTP;
    requests->head.is_http_11 = is_word(requests, VERSION "1");
    begin_part(requests, VK_REQUEST_FIELD_NAME);
}

/* --- headers and trailers ----------------------------------------------------------------------------------------- */

static enum vk_request_field field_of(const struct vk_requests *requests) {
    static const char *const names[] = {[VK_FIELD_HOST] = "Host",
                                        [VK_FIELD_LENGTH] = "Content-Length",
                                        [VK_FIELD_ENCODING] = "Transfer-Encoding",
                                        [VK_FIELD_UPGRADE] = "Upgrade"};

    for (size_t field = VK_FIELD_HOST; field < CC_ARRAY_LENGTH(names); field++) {
        if (is_word(requests, names[field]))
            return (enum vk_request_field)field;
    }
    return VK_FIELD_OTHER;
}

/* This also refuses a folded line, and a blank before the colon. */
static void read_field_name(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    if (is_of_token(byte)) {
        add_to_word(requests, byte);
    } else if (byte != ':' || requests->word_bytes == 0) {
        reading->problem = NOT_HTTP;
    } else {
        requests->field = field_of(requests);
        begin_part(requests, VK_REQUEST_FIELD_VALUE);
        /* A server may add trailers to the headers, or take them for the next head. */
        if (requests->head.is_complete && requests->field != VK_FIELD_OTHER)
            reading->problem = "an HTTP trailer has the name of a header that routes or frames requests";
    }
}

/* Servers disagree about two statements of a length, even equal ones, and about any other list of codings. */
static void read_length(struct vk_requests *requests, struct vk_reading *reading) {
    struct vk_request_head *head = &requests->head;
    int64_t length = 0;

    head->is_chunked = requests->field == VK_FIELD_ENCODING;
    if (head->states_length)
        reading->problem = "its HTTP request has more than one statement of the body's length";
    else if (head->is_chunked && (!head->is_http_11 || !is_word(requests, "chunked")))
        reading->problem = "its Transfer-Encoding is not \"chunked\" in HTTP/1.1";
    else if (!head->is_chunked &&
             (requests->word[strspn(requests->word, DIGITS)] || !cc_parse_int64(requests->word, 0, INT64_MAX, &length)))
        reading->problem = "its Content-Length is malformed";
    head->states_length = true;
    head->length = (uint64_t)length;
}

/* Each line is judged when it ends, because servers choose a site, and log there, before the head is complete. */
static void end_field(struct vk_requests *requests, struct vk_reading *reading) {
    struct vk_request_head *head = &requests->head;

    /* What follows the blanks at the end of a full word is unknown. */
    if (requests->word_bytes == VK_REQUEST_WORD_BYTES)
        begin_part(requests, VK_REQUEST_FIELD_VALUE);
    while (requests->word_bytes > 0 && is_blank(requests->word[requests->word_bytes - 1]))
        requests->word[--requests->word_bytes] = '\0';
    switch (requests->field) {
    case VK_FIELD_HOST:
        if (head->has_host)
            reading->problem = "its HTTP request needs exactly one Host header";
        else
            read_authority(requests, 0, reading);
        head->has_host = true;
        break;
    case VK_FIELD_LENGTH:
    case VK_FIELD_ENCODING:
        read_length(requests, reading);
        break;
    case VK_FIELD_UPGRADE:
        head->offers_websocket |= is_word(requests, "websocket");
        head->offers_other |= !is_word(requests, "websocket");
        break;
    case VK_FIELD_OTHER:
        break;
    }
    begin_part(requests, VK_REQUEST_FIELD_NAME);
}

static void begin_request(struct vk_requests *requests) {
    requests->head = (struct vk_request_head){0};
    begin_part(requests, VK_REQUEST_METHOD);
}

static void end_head(struct vk_requests *requests, struct vk_reading *reading) {
    struct vk_request_head *head = &requests->head;

    if (!head->has_host)
        reading->problem = "its HTTP request has no Host header";
    /* A server may switch to any protocol that is offered, and others, such as h2c and TLS, can name further hosts. */
    if (!requests->is_after_first_head)
        requests->begins_websocket = head->offers_websocket && !head->offers_other;
    requests->is_after_first_head = head->is_complete = reading->ends_message = true;
    requests->body_left = head->length;
    if (head->is_chunked)
        begin_part(requests, VK_REQUEST_CHUNK_SIZE);
    else
        begin_request(requests);
}

/* --- chunks ------------------------------------------------------------------------------------------------------- */

/* The word keeps the digits until the line ends. */
static void read_chunk_size(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    if (requests->part == VK_REQUEST_CHUNK_SIZE && isxdigit((unsigned char)byte) &&
        requests->word_bytes < CHUNK_DIGITS_MAX)
        add_to_word(requests, byte);
    else if (byte == ';' || is_blank(byte))
        requests->part = byte == ';' ? VK_REQUEST_CHUNK_EXTENSION : VK_REQUEST_CHUNK_BLANKS;
    else
        reading->problem = NOT_CHUNKED;
}

static void end_chunk_line(struct vk_requests *requests, struct vk_reading *reading) {
    uint64_t size = 0;

    for (const char *digit = requests->word; *digit; digit++)
        size = size * 16 + (uint64_t)(*digit <= '9' ? *digit - '0' : tolower((unsigned char)*digit) - 'a' + 10);
    if (requests->word_bytes == 0 || size > INT64_MAX)
        reading->problem = NOT_CHUNKED;
    requests->body_left = size;
    begin_part(requests, size > 0 ? VK_REQUEST_CHUNK_END : VK_REQUEST_FIELD_NAME);
}

/* --- lines -------------------------------------------------------------------------------------------------------- */

static const char *malformed(const struct vk_requests *requests) {
    return requests->head.is_complete ? NOT_CHUNKED : NOT_HTTP;
}

static void read_in_line(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    switch (requests->part) {
    case VK_REQUEST_METHOD:
        read_method(requests, byte, reading);
        break;
    case VK_REQUEST_TARGET:
        read_target(requests, byte, reading);
        break;
    case VK_REQUEST_PATH:
        read_path(requests, byte, reading);
        break;
    case VK_REQUEST_VERSION:
        add_to_word(requests, byte);
        break;
    case VK_REQUEST_FIELD_NAME:
        read_field_name(requests, byte, reading);
        break;
    case VK_REQUEST_FIELD_VALUE:
        if (requests->field != VK_FIELD_OTHER && (requests->word_bytes > 0 || !is_blank(byte)))
            add_to_word(requests, byte);
        break;
    case VK_REQUEST_CHUNK_SIZE:
    case VK_REQUEST_CHUNK_BLANKS:
        read_chunk_size(requests, byte, reading);
        break;
    case VK_REQUEST_CHUNK_EXTENSION:
        requests->part = byte == '"' ? VK_REQUEST_CHUNK_QUOTED : VK_REQUEST_CHUNK_EXTENSION;
        break;
    case VK_REQUEST_CHUNK_QUOTED:
        if (byte == '"' || byte == '\\')
            requests->part = byte == '"' ? VK_REQUEST_CHUNK_EXTENSION : VK_REQUEST_CHUNK_ESCAPED;
        break;
    case VK_REQUEST_CHUNK_ESCAPED:
        requests->part = VK_REQUEST_CHUNK_QUOTED;
        break;
    case VK_REQUEST_CHUNK_END:
        reading->problem = NOT_CHUNKED;
        break;
    }
}

static void end_line(struct vk_requests *requests, struct vk_reading *reading) {
    switch (requests->part) {
    case VK_REQUEST_METHOD:
        reading->problem = requests->word_bytes > 0 ? NOT_HTTP : NULL;
        break;
    case VK_REQUEST_VERSION:
        end_request_line(requests, reading);
        break;
    case VK_REQUEST_FIELD_NAME:
        if (requests->word_bytes > 0)
            reading->problem = malformed(requests);
        else if (requests->head.is_complete)
            begin_request(requests);
        else
            end_head(requests, reading);
        break;
    case VK_REQUEST_FIELD_VALUE:
        end_field(requests, reading);
        break;
    case VK_REQUEST_CHUNK_SIZE:
    case VK_REQUEST_CHUNK_BLANKS:
    case VK_REQUEST_CHUNK_EXTENSION:
        end_chunk_line(requests, reading);
        break;
    case VK_REQUEST_CHUNK_END:
        begin_part(requests, VK_REQUEST_CHUNK_SIZE);
        break;
    case VK_REQUEST_TARGET: /* a server responds to a line without a version at once, as HTTP/0.9 */
    case VK_REQUEST_PATH:
    case VK_REQUEST_CHUNK_QUOTED: /* a server may take the line end for a part of the string */
    case VK_REQUEST_CHUNK_ESCAPED:
        reading->problem = malformed(requests);
        break;
    }
}

/* Servers disagree about whether a NUL, or a CR or LF alone, ends a line. Between requests an LF can only be empty. */
static void read_byte(struct vk_requests *requests, char byte, struct vk_reading *reading) {
    bool is_line_end = requests->is_after_cr || (byte == '\n' && requests->part == VK_REQUEST_METHOD);

    requests->is_after_cr = byte == '\r';
    if (byte == '\0' || is_line_end != (byte == '\n'))
        reading->problem = malformed(requests);
    else if (is_line_end)
        end_line(requests, reading);
    else if (!requests->is_after_cr)
        read_in_line(requests, byte, reading);
}

struct vk_reading vk_requests_read(struct vk_requests *requests, const uint8_t *bytes, size_t count) {
    struct vk_reading reading = {.is_opaque = requests->body_left > 0};

    if (reading.is_opaque) {
        reading.used = count < requests->body_left ? count : (size_t)requests->body_left;
        requests->body_left -= reading.used;
        return reading;
    }
    while (reading.used < count && requests->body_left == 0 && !reading.name && !reading.problem &&
           !reading.ends_message)
        read_byte(requests, (char)bytes[reading.used++], &reading);
    return reading;
}

bool vk_requests_is_partial(const struct vk_requests *requests) {
    return requests->part != VK_REQUEST_METHOD || requests->word_bytes > 0 || requests->is_after_cr;
}

bool vk_requests_is_in_head(const struct vk_requests *requests) {
    return vk_requests_is_partial(requests) && !requests->head.is_complete;
}
