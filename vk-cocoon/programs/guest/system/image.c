#include "system/image.h"

#include <stdlib.h>

struct cg_image cg_image_parse(const char *data, size_t bytes) {
    struct cg_image image = {0};
    struct cg_words records = {0};
    const char *workdir = "", *user = "", *value;

    cg_words_split(&records, data, bytes);
    for (size_t i = 0; i < records.count; i++) {
        if ((value = cg_after(records.items[i], "env=")))
            cg_words_add(&image.env, value);
        else if ((value = cg_after(records.items[i], "entrypoint=")))
            cg_words_add(&image.entrypoint, value);
        else if ((value = cg_after(records.items[i], "cmd=")))
            cg_words_add(&image.cmd, value);
        else if ((value = cg_after(records.items[i], "workdir=")))
            workdir = value;
        else if ((value = cg_after(records.items[i], "user=")))
            user = value;
    }
    image.workdir = cg_format("%s%s", workdir[0] == '/' ? "" : "/", workdir);
    image.user = cg_format("%s", user);
    cg_words_done(&records);
    return image;
}

void cg_image_done(struct cg_image *image) {
    cg_words_done(&image->env);
    cg_words_done(&image->entrypoint);
    cg_words_done(&image->cmd);
    free(image->workdir);
    free(image->user);
}
