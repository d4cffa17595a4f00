#include "service/ledger.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "system/io.h"

/* Its record, or else the least recently used one. */
static struct cg_client *find_slot(struct cg_ledger *ledger, const char *id) {
    struct cg_client *oldest = ledger->clients;

    for (struct cg_client *client = ledger->clients; client < ledger->clients + CG_CLIENTS_MAX; client++) {
        if (client->used == 0 || cg_equal(client->id, id))
            return client;
        if (client->used < oldest->used)
            oldest = client;
    }
    return oldest;
}

static void change_owner(struct cg_ledger *ledger, const char *owner) {
    cg_copy(ledger->owner, sizeof ledger->owner, owner);
    for (size_t i = 0; i < CG_CLIENTS_MAX && ledger->clients[i].used; i++)
        ledger->clients[i] = (struct cg_client){0};
    for (struct cg_job *job = ledger->jobs; job; job = job->next)
        cg_job_forget(job);
}

struct cg_client *cg_ledger_greet(struct cg_ledger *ledger, const struct cg_request *hello) {
    if (!hello->client[0] || hello->session <= hello->previous)
        return NULL;
    if (!cg_equal(ledger->owner, hello->owner))
        change_owner(ledger, hello->owner);
    struct cg_client *client = find_slot(ledger, hello->client);
    bool is_known = cg_equal(client->id, hello->client);

    if (is_known && hello->session <= client->session)
        return NULL;
    /* The client has had a session that this memory has not: the guest was booted or rolled back since. */
    if (!is_known || client->session < hello->previous)
        client->first = hello->session;
    cg_copy(client->id, sizeof client->id, hello->client);
    client->session = hello->session;
    client->used = ++ledger->uses;
    return client;
}

static void list_background(const struct cg_ledger *ledger, struct cg_job *into) {
    for (const struct cg_job *job = ledger->jobs; job; job = job->next) {
        if (!job->is_background || job->is_forgotten || job->is_released)
            continue;
        char *record CG_AUTO_FREE =
            cg_format("%s %d %d %s", job->id, job->child.own_pid, job->has_ended ? job->exit_code : -1, job->title);

        cg_buffer_append(&into->streams[1], record, strlen(record) + 1);
    }
    into->has_ended = true;
}

/* Of the commands with that pid, or else of those that are running. */
static void list_notes(const struct cg_ledger *ledger, const char *wanted, struct cg_job *into) {
    uint64_t pid = 0;
    bool has_pid = wanted && cg_parse_number(wanted, UINT32_MAX, &pid);

    for (const struct cg_job *job = ledger->jobs; job; job = job->next) {
        if (!job->note || job->is_forgotten || (has_pid ? (uint64_t)job->child.own_pid != pid : job->has_ended))
            continue;
        char *record CG_AUTO_FREE =
            cg_format("%s %d %d %" PRIu64 " %" PRIu64 " %s", job->id, job->child.own_pid,
                      job->has_ended ? job->exit_code : -1, job->acknowledged[1], job->acknowledged[2], job->note);

        cg_buffer_append(&into->streams[1], record, strlen(record) + 1);
    }
    into->has_ended = true;
}

struct cg_job *cg_ledger_open(struct cg_ledger *ledger, struct cg_client *client, const struct cg_request *request) {
    struct cg_job *job;
    size_t running = 0;

    client->used = ++ledger->uses;
    for (job = ledger->jobs; job; job = job->next) {
        if (cg_equal(job->id, request->id))
            return job->is_forgotten ? NULL : job;
        running += !job->has_ended;
    }
    /* A client repeats a request only in a later session. */
    if (request->argv.count == 0 || request->origin < MIN(client->first, client->session))
        return NULL;
    job = cg_job_new(request);
    cg_copy(job->client, sizeof job->client, client->id);
    if (request->is_tool && cg_equal(request->argv.items[0], "processes"))
        list_background(ledger, job);
    else if (request->is_tool && cg_equal(request->argv.items[0], "notes"))
        list_notes(ledger, request->argv.items[1], job);
    else if (running >= CG_RUNNING_MAX)
        cg_job_refuse(job, EAGAIN, "run more than 1024 commands at once");
    else
        ledger->start(ledger->guest, job, request);
    job->next = ledger->jobs;
    return ledger->jobs = job;
}

/* Unless it is released, its client may not know that it has started, and must not be able to start it again. */
static void evict(struct cg_ledger *ledger, struct cg_job *job) {
    struct cg_client *client = find_slot(ledger, job->client);

    if (!job->is_released && cg_equal(client->id, job->client))
        client->first = MAX(client->first, job->origin + 1);
    cg_job_forget(job);
}

/* Age counts from the last use, so that a command which ran for long keeps its result. */
static bool is_evicted_before(const struct cg_job *job, const struct cg_job *other) {
    return job->is_released == other->is_released ? job->used_ms <= other->used_ms : job->is_released;
}

static bool evict_a_result(struct cg_ledger *ledger) {
    struct cg_job *oldest = NULL;
    size_t count = 0, bytes = 0;

    for (struct cg_job *job = ledger->jobs; job; job = job->next) {
        if (job->is_forgotten || job->channels > 0 || !job->has_ended)
            continue;
        count++;
        for (int i = 0; i < 3; i++)
            bytes += job->streams[i].skipped + cg_buffer_length(&job->streams[i]);
        if (!oldest || is_evicted_before(job, oldest))
            oldest = job;
    }
    if (!oldest || (count <= CG_RESULTS_MAX && bytes <= CG_RESULT_BYTES_MAX))
        return false;
    evict(ledger, oldest);
    return true;
}

void cg_ledger_watch(struct cg_ledger *ledger, struct cg_waits *waits) {
    while (evict_a_result(ledger))
        continue;
    for (struct cg_job **at = &ledger->jobs, *job; (job = *at);) {
        if (job->is_tool && job->channels == 0 && !job->is_forgotten) {
            cg_waits_until(waits, job->used_ms + job->patience_ms);
            if (cg_now_ms() >= job->used_ms + job->patience_ms)
                evict(ledger, job);
        }
        if (cg_job_is_unused(job)) {
            *at = job->next;
            cg_job_free(job);
        } else {
            cg_job_watch(job, waits);
            at = &job->next;
        }
    }
}
