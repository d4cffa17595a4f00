/* The fault file: one fault a line, `VERB K ACTION [ARGUMENT]`; '#' begins a comment.
 *
 * VERB is vm.clone, snapshot.save, ..., version, help (every --help), or * for any. K is the k-th call of that verb
 * since the state was made (1 = first), K+ for that one and all later, or * for every call. ACTION is one of:
 *
 *   fail [TEXT]   print "Error: TEXT" and exit 1 before anything is done
 *   hang [MS]     sleep first (default: an hour)
 *   stall [MS]    sleep half-way, with the VM's lock held; a save has paused its guest by then
 *   lie [TEXT]    do it, then print "Error: TEXT" and exit 1
 *   skip          say that it was done, and do nothing
 *   die [N]       end by SIGKILL half-way; a verb that only reads: before it prints anything. vm.hibernate has three
 *                 such points: 1 paused, 2 snapshot complete, 3 guest ended
 *   garbage       print bytes that are no JSON, exit 0
 *   noise         print log lines on stderr, then go on
 *   absent        an older CLI without this verb, also in its --help: `vm.hibernate * absent`
 *   lacks FLAG    an older CLI without this flag, also in its --help: `vm.run * lacks --cpu-weight`
 *
 * Calls are counted in <root>/sim/calls, one file a verb; every call is a line of <root>/sim/call.log. */
#include "sim.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/text.h"

#define HOUR_MS INT64_C(3600000)

static int64_t points_until_death, stall_ms;
static char *lie_at_the_end;

/* Appends a byte to the verb's file: its size is the count, and two processes never get the same. */
static long count_call(const char *verb) {
    char path[PATH_BYTES];
    path_of(path, "%s/sim/calls", root_dir());
    make_dirs(path);
    path_of(path, "%s/sim/calls/%s", root_dir(), verb);
    int fd = open(path, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0644);
    if (fd < 0 || flock(fd, LOCK_EX) || write(fd, ".", 1) != 1)
        die("count %s: %s", path, strerror(errno));
    long count = lseek(fd, 0, SEEK_END);
    close(fd);
    return count;
}

static struct {
    const char *path;
    char verb[64];
    struct timespec begin;
} timed;

static void log_duration(void) {
    struct timespec end;
    clock_gettime(CLOCK_MONOTONIC, &end);
    FILE *log = fopen(timed.path, "ae");
    if (!log)
        return;
    fprintf(log, "%s %.3f\n", timed.verb,
            (double)(end.tv_sec - timed.begin.tv_sec) * 1e3 + (double)(end.tv_nsec - timed.begin.tv_nsec) / 1e6);
    fclose(log);
}

/* With COCOON_SIM_TIMES, each call appends its verb and its milliseconds to that file when it exits. */
static void time_call(const char *verb) {
    timed.path = getenv("COCOON_SIM_TIMES");
    snprintf(timed.verb, sizeof timed.verb, "%s", verb);
    clock_gettime(CLOCK_MONOTONIC, &timed.begin);
    if (timed.path)
        atexit(log_duration);
}

static void log_call(const char *verb, long count, int argc, char **argv) {
    time_call(verb);
    char path[PATH_BYTES];
    path_of(path, "%s/sim/call.log", root_dir());
    FILE *log = fopen(path, "ae");
    if (!log)
        return;
    char *now cc_cleanup(cc_free_p) = now_text();
    char *line = cc_xasprintf("%s %d %s#%ld", now, (int)getpid(), verb, count);
    for (int i = 0; i < argc; i++) {
        char *longer = cc_xasprintf("%s %s", line, argv[i]);
        free(line);
        line = longer;
    }
    fprintf(log, "%s\n", line);
    free(line);
    fclose(log);
}

static bool concerns(const char *wanted_verb, const char *wanted_count, const char *verb, long count) {
    if (strcmp(wanted_verb, "*") != 0 && strcmp(wanted_verb, verb) != 0)
        return false;
    if (strcmp(wanted_count, "*") == 0)
        return true;
    char *number cc_cleanup(cc_free_p) = cc_xstrdup(wanted_count);
    size_t length = strlen(number);
    bool open_ended = length && number[length - 1] == '+';
    if (open_ended)
        number[length - 1] = '\0';
    int64_t first;
    if (!cc_parse_int64(number, 1, INT32_MAX, &first))
        die("fault file: call number \"%s\"", wanted_count);
    return open_ended ? count >= first : count == first;
}

static void sleep_ms(int64_t ms) {
    struct timespec time = {ms / 1000, ms % 1000 * 1000000};
    nanosleep(&time, NULL);
}

static int64_t number_or(const char *argument, int64_t fallback) {
    int64_t number = fallback;
    if (*argument && !cc_parse_int64(argument, 0, INT32_MAX, &number))
        die("fault file: \"%s\" is no number", argument);
    return number;
}

static void apply(const char *action, const char *argument) {
    if (strcmp(action, "absent") == 0 || strcmp(action, "lacks") == 0)
        return; /* main.c asks for these */
    if (strcmp(action, "fail") == 0)
        die("%s", *argument ? argument : "injected fault");
    if (strcmp(action, "hang") == 0)
        sleep_ms(number_or(argument, HOUR_MS));
    else if (strcmp(action, "stall") == 0)
        stall_ms = number_or(argument, HOUR_MS);
    else if (strcmp(action, "lie") == 0)
        lie_at_the_end = cc_xstrdup(*argument ? argument : "injected lie");
    else if (strcmp(action, "skip") == 0)
        exit(0);
    else if (strcmp(action, "die") == 0)
        points_until_death = number_or(argument, 1);
    else if (strcmp(action, "garbage") == 0) {
        puts("{\"id\": \x01 not json");
        exit(0);
    } else if (strcmp(action, "noise") == 0)
        fputs("{\"level\":\"info\",\"msg\":\"some log line\"}\nwarning: something else\n", stderr);
    else
        die("fault file: unknown action \"%s\"", action);
}

struct fault {
    char line[1024];
    const char *verb, *count, *action, *argument; /* parts of line */
};

static FILE *open_faults(void) {
    char path[PATH_BYTES];
    path_of(path, "%s/sim/faults", root_dir());
    return fopen(env_or("COCOON_SIM_FAULTS", path), "re");
}

static bool next_fault(FILE *file, struct fault *fault) {
    while (fgets(fault->line, sizeof fault->line, file)) {
        char *rest = fault->line;
        rest[strcspn(rest, "\n")] = '\0';
        fault->verb = strsep(&rest, " ");
        fault->count = strsep(&rest, " ");
        fault->action = strsep(&rest, " ");
        fault->argument = rest ? rest : "";
        if (fault->action && *fault->verb != '#')
            return true;
    }
    return false;
}

void fault_enter(const char *verb, int argc, char **argv) {
    long count = count_call(verb);
    log_call(verb, count, argc, argv);
    FILE *file = open_faults();
    if (!file)
        return;
    for (struct fault fault; next_fault(file, &fault);)
        if (concerns(fault.verb, fault.count, verb, count))
            apply(fault.action, fault.argument);
    fclose(file);
}

bool fault_is_set(const char *verb, const char *action, const char *argument) {
    FILE *file = open_faults();
    bool is_set = false;
    if (!file)
        return false;
    for (struct fault fault; !is_set && next_fault(file, &fault);)
        is_set = concerns(fault.verb, "*", verb, 0) && strcmp(fault.action, action) == 0 &&
                 strcmp(fault.argument, argument) == 0;
    fclose(file);
    return is_set;
}

bool fault_verb_is(const char *verb) {
    return cc_text_equal(timed.verb, verb);
}

void fault_middle(void) {
    if (stall_ms)
        sleep_ms(stall_ms);
    stall_ms = 0;
    if (points_until_death && --points_until_death == 0)
        kill(getpid(), SIGKILL);
}

void fault_leave(void) {
    fault_middle();
    if (lie_at_the_end)
        die("%s", lie_at_the_end);
}
