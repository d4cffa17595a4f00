#include "system/image.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>

/* Container runtimes number real-time signals as glibc does, whatever library the image has. */
static int parse_real_time_signal(const char *name) {
    bool is_from_first = strncasecmp(name, "RTMIN", strlen("RTMIN")) == 0;
    uint64_t distance = 0;

    if (!is_from_first && strncasecmp(name, "RTMAX", strlen("RTMAX")) != 0)
        return 0;
    const char *rest = name + strlen("RTMIN");

    if (*rest && (*rest != (is_from_first ? '+' : '-') ||
                  !cg_parse_number(rest + 1, (uint64_t)(SIGRTMAX - SIGRTMIN), &distance)))
        return 0;
    return is_from_first ? SIGRTMIN + (int)distance : SIGRTMAX - (int)distance;
}

static int parse_signal(const char *text) {
    const char *name = strncasecmp(text, "SIG", strlen("SIG")) == 0 ? text + strlen("SIG") : text;
    uint64_t given;

    if (cg_parse_number(text, (uint64_t)SIGRTMAX, &given))
        return (int)given;
    for (int number = 1; number <= SIGSYS; number++) {
        if (strcasecmp(name, sigabbrev_np(number)) == 0)
            return number;
    }
    return parse_real_time_signal(name);
}

static char *absolute(const char *path) {
    return cg_format("%s%s", path[0] == '/' ? "" : "/", path);
}

static void add_volume(struct cg_image *image, const char *path) {
    char *volume CG_AUTO_FREE = absolute(path);

    cg_words_add(&image->volumes, volume);
}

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
        else if ((value = cg_after(records.items[i], "volume=")))
            add_volume(&image, value);
        else if ((value = cg_after(records.items[i], "stopsignal=")))
            image.stop_signal = parse_signal(value);
    }
    image.workdir = absolute(workdir);
    image.user = cg_format("%s", user);
    cg_words_done(&records);
    return image;
}

void cg_image_done(struct cg_image *image) {
    cg_words_done(&image->env);
    cg_words_done(&image->entrypoint);
    cg_words_done(&image->cmd);
    cg_words_done(&image->volumes);
    free(image->workdir);
    free(image->user);
}
