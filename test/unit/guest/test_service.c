/* When the command service starts a command, and when it must not. Its commands have no process here. */
#include <check.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "service/connection.h"
#include "support/runner.h"

#define ENDED (-1)
#define SILENT (-2)

static struct cg_ledger ledger;
static struct cg_connection first = {.ledger = &ledger}, second = {.ledger = &ledger}, third = {.ledger = &ledger};
static int starts;

static void start(const struct cg_guest *guest, struct cg_job *job, const struct cg_request *request) {
    (void)guest, (void)job, (void)request;
    starts++;
}

/* Spaces become NULs. Returns the type of the first response. */
static int ask(struct cg_connection *connection, uint8_t type, uint64_t value, const char *text) {
    char *payload CG_AUTO_FREE = cg_format("%s", text);
    struct cg_packet response;

    for (char *rest = payload; rest;)
        cg_field(&rest, " ");
    cg_buffer_clear(&connection->unsent);
    cg_packet_put(&connection->received, &(struct cg_packet){type, 1, value, payload, strlen(text)});
    if (!cg_connection_serve(connection))
        return ENDED;
    cg_connection_report(connection);
    cg_ledger_watch(&ledger, &(struct cg_waits){0});
    return cg_packet_take(&connection->unsent, &response) == CG_TAKE_PACKET ? response.type : SILENT;
}

static void greet(struct cg_connection *connection, const char *records) {
    ck_assert_int_eq(ask(connection, CG_PACKET_HELLO, CG_SESSION_VERSION, records), CG_PACKET_HELLO);
}

static int open_command(struct cg_connection *connection, const char *records) {
    ask(connection, CG_PACKET_CLOSE, 0, "");
    return ask(connection, CG_PACKET_OPEN, 0, records);
}

static void set_up(void) {
    cg_connection_done(&first);
    cg_connection_done(&second);
    cg_connection_done(&third);
    first = second = third = (struct cg_connection){.ledger = &ledger};
    for (struct cg_job *job; (job = ledger.jobs); cg_job_free(job))
        ledger.jobs = job->next;
    ledger = (struct cg_ledger){.start = start};
    starts = 0;
    greet(&first, "client=c session=1 ");
    ck_assert_int_eq(open_command(&first, "id=a call=a origin=1 read=1 arg=x "), CG_PACKET_OPEN);
}

static void start_many(int count, bool end_at_once) {
    for (int i = 0; i < count; i++) {
        char *records CG_AUTO_FREE = cg_format("id=%d origin=1 arg=x ", i);

        ledger.jobs->has_ended = end_at_once;
        ck_assert_int_eq(open_command(&first, records), CG_PACKET_OPEN);
    }
}

START_TEST(service__starts_only_what_never_arrived) {
    greet(&second, "client=c session=3 previous=1 ");
    ck_assert_int_eq(open_command(&second, "id=a origin=1 arg=x "), CG_PACKET_OPEN);
    ck_assert_int_eq(starts, 1);
    ck_assert_int_eq(open_command(&second, "id=b origin=1 arg=x "), CG_PACKET_OPEN);
    ck_assert_int_eq(open_command(&first, "id=late origin=1 arg=x "), ENDED);
    ck_assert_int_eq(ask(&third, CG_PACKET_HELLO, 1, "client=c session=2 previous=1 "), ENDED);
    ck_assert_int_eq(starts, 2);
}
END_TEST

/* The guest has no memory of session 2, and the response to session 3 is lost. */
START_TEST(service__a_rollback_stays_known) {
    greet(&second, "client=c session=3 previous=2 ");
    greet(&third, "client=c session=4 previous=2 ");
    ck_assert_int_eq(open_command(&third, "id=b origin=2 arg=x "), CG_PACKET_LOST);
    ck_assert_int_eq(open_command(&third, "id=c origin=4 arg=x "), CG_PACKET_OPEN);
    ck_assert_int_eq(starts, 2);
}
END_TEST

START_TEST(service__a_fork_does_not_answer_for_its_source) {
    greet(&second, "owner=fork client=d session=1 ");
    ck_assert_int_eq(open_command(&second, "id=a read=1 "), CG_PACKET_LOST);
    ck_assert_int_eq(open_command(&first, "id=b origin=1 arg=x "), ENDED);
}
END_TEST

START_TEST(service__an_evicted_result_is_not_run_again) {
    start_many(CG_RESULTS_MAX + 2, true);
    greet(&second, "client=c session=2 previous=1 ");
    ck_assert_int_eq(open_command(&second, "id=a origin=1 arg=x "), CG_PACKET_LOST);
    ck_assert_int_eq(open_command(&second, "id=100 "), CG_PACKET_OPEN);
    ck_assert_int_eq(starts, CG_RESULTS_MAX + 3);
}
END_TEST

START_TEST(service__discarded_output_evicts_no_result) {
    static const char output[2 * CG_WINDOW_BYTES];
    const int count = CG_RESULT_BYTES_MAX / CG_WINDOW_BYTES - 1;
    int kept = 0;

    start_many(count, false);
    for (struct cg_job *job = ledger.jobs; job; job = job->next) {
        cg_buffer_append(&job->streams[1], output, sizeof output);
        cg_buffer_drop(&job->streams[1], CG_WINDOW_BYTES);
        cg_job_step(NULL, job);
        ck_assert(job->has_ended);
    }
    greet(&second, "client=c session=2 previous=1 ");
    for (struct cg_job *job = ledger.jobs; job; job = job->next)
        kept += !job->is_forgotten && cg_buffer_length(&job->streams[1]) == CG_WINDOW_BYTES;
    ck_assert_int_eq(kept, count + 1);
}
END_TEST

START_TEST(service__limits_running_commands) {
    start_many(CG_RUNNING_MAX, false);
    ck_assert_int_eq(starts, CG_RUNNING_MAX);
    ck_assert_int_eq(ledger.jobs->start_errno, EAGAIN);
}
END_TEST

START_TEST(service__continues_output_only_where_it_was_sent) {
    cg_buffer_append(&ledger.jobs->streams[1], "12345", 5);
    ask(&first, CG_PACKET_PING, 0, "");
    ask(&first, CG_PACKET_STDOUT, 2, "");
    cg_buffer_append(&ledger.jobs->streams[1], "678", 3);
    ck_assert_int_eq(open_command(&first, "id=a read=1 stdout=1 "), CG_PACKET_LOST);
    ck_assert_int_eq(open_command(&first, "id=a read=1 stdout=6 "), CG_PACKET_LOST);
    ck_assert_int_eq(open_command(&first, "id=a read=1 stdout=4 "), CG_PACKET_OPEN);
    ck_assert_mem_eq(cg_buffer_at(&first.unsent, first.unsent.begin + CG_PACKET_HEADER_BYTES), "5678", 4);
    ck_assert_int_eq(ask(&first, CG_PACKET_STDOUT, 9, ""), ENDED);
}
END_TEST

START_TEST(service__takes_input_once) {
    const struct cg_buffer *input = &ledger.jobs->streams[0];
    char *flood CG_AUTO_FREE = cg_format("%0*d", (int)CG_WINDOW_BYTES, 0);

    ck_assert_int_eq(ask(&first, CG_PACKET_STDIN, 0, "abc"), SILENT);
    ck_assert_int_eq(ask(&first, CG_PACKET_STDIN, 1, "bcd"), SILENT);
    ck_assert_int_eq(ask(&first, CG_PACKET_STDIN, 5, "gap"), CG_PACKET_LOST);
    open_command(&first, "id=a call=other ");
    ck_assert_int_eq(ask(&first, CG_PACKET_STDIN, 3, "overlap"), CG_PACKET_LOST);
    open_command(&first, "id=a call=other ");
    ck_assert_int_eq(ask(&first, CG_PACKET_STDIN, 4, flood), CG_PACKET_LOST);
    ck_assert_uint_eq(input->end, 4);
    ck_assert_mem_eq(cg_buffer_at(input, 0), "abcd", 4);
}
END_TEST

static void produce(struct cg_job *job, size_t bytes) {
    char *output CG_AUTO_FREE = cg_format("%0*d", (int)bytes, 0);

    cg_buffer_append(&job->streams[1], output, bytes);
}

/* The first session reads it, and has acknowledged 3 bytes. */
static struct cg_job *start_with_note(void) {
    greet(&second, "client=d session=1 ");
    open_command(&first, "id=b origin=1 background=1 read=1 window=5 note=text arg=x ");
    ledger.jobs->child.own_pid = 7;
    produce(ledger.jobs, CG_WINDOW_BYTES + 100);
    ask(&first, CG_PACKET_PING, 0, "");
    ask(&first, CG_PACKET_STDOUT, 3, "");
    return ledger.jobs;
}

START_TEST(service__keeps_output_for_a_broken_session) {
    struct cg_job *job = start_with_note();

    ck_assert_uint_eq(job->delivered[1], 3 + 5);
    cg_connection_done(&first);
    ask(&second, CG_PACKET_PING, 0, "");
    ck_assert_uint_eq(job->streams[1].begin, 3);
    job->awaits_reader_ms -= CG_RECONNECT_MS;
    ask(&second, CG_PACKET_PING, 0, "");
    ck_assert_uint_eq(job->streams[1].begin, 100);
}
END_TEST

START_TEST(service__does_not_wait_for_a_reader_that_has_left) {
    struct cg_job *job = start_with_note();

    cg_connection_done(&first);
    open_command(&second, "id=b read=1 stdout=4 ");
    ck_assert_uint_eq(job->streams[1].begin, 4);
    ask(&second, CG_PACKET_CLOSE, 0, "");
    ck_assert_uint_eq(job->streams[1].begin, 100);
}
END_TEST

START_TEST(service__lists_notes_and_positions) {
    struct cg_job *job = start_with_note();

    open_command(&first, "id=running origin=1 tool=1 arg=notes ");
    ck_assert_str_eq(cg_buffer_at(&ledger.jobs->streams[1], 0), "b 7 -1 3 0 text");
    job->has_ended = true;
    open_command(&first, "id=none origin=1 tool=1 arg=notes ");
    ck_assert_uint_eq(ledger.jobs->streams[1].end, 0);
    open_command(&first, "id=ended origin=1 tool=1 arg=notes arg=7 ");
    ck_assert_str_eq(cg_buffer_at(&ledger.jobs->streams[1], 0), "b 7 0 3 0 text");
}
END_TEST

START_TEST(service__a_release_waits_for_other_readers) {
    greet(&second, "client=d session=1 ");
    open_command(&second, "id=a read=1 ");
    ledger.jobs->has_ended = true;
    ask(&first, CG_PACKET_CLOSE, 1, "");
    ck_assert_int_eq(ask(&second, CG_PACKET_STDOUT, 0, ""), CG_PACKET_EXIT);
    ck_assert_int_eq(open_command(&second, "id=a "), CG_PACKET_LOST);
}
END_TEST

START_TEST(service__ends_a_tool_after_its_patience) {
    open_command(&first, "id=b origin=1 tool=1 patience=9000000 arg=watch ");
    ask(&first, CG_PACKET_CLOSE, 0, "");
    ledger.jobs->used_ms -= CG_ABANDONED_MS;
    ck_assert_int_eq(open_command(&first, "id=b "), CG_PACKET_OPEN);
    ask(&first, CG_PACKET_CLOSE, 0, "");
    ledger.jobs->used_ms -= 9000000;
    ck_assert_int_eq(open_command(&first, "id=b "), CG_PACKET_LOST);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("service");
    tcase_add_checked_fixture(tests, set_up, NULL);
    tcase_add_test(tests, service__starts_only_what_never_arrived);
    tcase_add_test(tests, service__a_rollback_stays_known);
    tcase_add_test(tests, service__a_fork_does_not_answer_for_its_source);
    tcase_add_test(tests, service__an_evicted_result_is_not_run_again);
    tcase_add_test(tests, service__discarded_output_evicts_no_result);
    tcase_add_test(tests, service__limits_running_commands);
    tcase_add_test(tests, service__continues_output_only_where_it_was_sent);
    tcase_add_test(tests, service__takes_input_once);
    tcase_add_test(tests, service__keeps_output_for_a_broken_session);
    tcase_add_test(tests, service__does_not_wait_for_a_reader_that_has_left);
    tcase_add_test(tests, service__lists_notes_and_positions);
    tcase_add_test(tests, service__a_release_waits_for_other_readers);
    tcase_add_test(tests, service__ends_a_tool_after_its_patience);
    return cc_test_main("service", tests);
}
