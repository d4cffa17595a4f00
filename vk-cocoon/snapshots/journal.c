#include "snapshots/journal.h"

#include <string.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "obs/log.h"

CC_NO_YIELD static json_t *load(void *path) {
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};
    struct cc_err err = {0};
    json_t *document = NULL;

    cc_buf_init(&text, VK_JOURNAL_BYTES_MAX);
    int rc = cc_file_read(path, &text, &err);

    if (rc == 0)
        rc = cc_json_parse(text.data, text.len, VK_JOURNAL_BYTES_MAX, &document, &err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        cc_log_warn("unreadable journal ignored", CC_KV("path", path), CC_KV("error", err.msg));
    return document;
}

struct content {
    const char *path, *text;
};

static int replace(void *argument, struct cc_err *err) {
    const struct content *content = argument;

    return cc_file_replace(content->path, content->text, strlen(content->text), 0600, err);
}

CC_YIELDS static int store(void *path, const json_t *document, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = cc_json_dump(document);

    return cc_work(replace, &(struct content){path, text}, err);
}

struct vk_journal vk_journal_file(char *path) {
    return (struct vk_journal){load, store, path};
}
