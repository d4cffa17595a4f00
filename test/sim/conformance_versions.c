/* What real API servers before 1.36 do differently. Both differences were seen on 1.34.3. */
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "conformance.h"

#define SIMULATED_MINOR 36
#define RULE_PREFIX "Invalid value: "
#define RULE_TYPE "\"object\": "

static json_t *causes_of(const struct conf_record *record) {
    return cc_json_path(record->body, "details", "causes", NULL);
}

static void drop_type_of_rule(json_t *holder) {
    const char *message = cc_json_text(holder, "message");
    const char *found = message ? strstr(message, RULE_PREFIX RULE_TYPE) : NULL;

    if (!found)
        return;
    const char *type = found + strlen(RULE_PREFIX);
    char *shorter cc_cleanup(cc_free_p) =
        cc_xasprintf("%.*s%s", (int)(type - message), message, type + strlen(RULE_TYPE));

    cc_json_set_text(holder, "message", shorter);
}

/* A schema's own type errors name the type in every version. */
static void drop_types_of_rules(const struct conf_record *record) {
    json_t *cause;
    size_t i;

    json_array_foreach (causes_of(record), i, cause) {
        if (!cc_text_equal(cc_json_text(cause, "reason"), "FieldValueInvalid"))
            continue;
        drop_type_of_rule(cause);
        drop_type_of_rule(record->body);
    }
}

/* For a rule on a string, the type stands in place of the value. */
static void show_type_of_string(json_t *simulated, const json_t *real) {
    const char *message = cc_text_or(cc_json_text(simulated, "message"), "");
    const char *begin = strstr(message, RULE_PREFIX "\""), *end = begin ? strstr(begin, "\": ") : NULL;

    if (!end || !cc_text_contains(cc_json_text(real, "message"), RULE_PREFIX "\"string\": must"))
        return;
    char *typed cc_cleanup(cc_free_p) =
        cc_xasprintf("%.*s" RULE_PREFIX "\"string%s", (int)(begin - message), message, end);

    cc_json_set_text(simulated, "message", typed);
}

static bool drop_int32_cause(const struct conf_record *record) {
    json_t *cause;
    size_t i;

    json_array_foreach (causes_of(record), i, cause)
        if (cc_text_contains(cc_json_text(cause, "message"), "with format int32"))
            return json_array_remove(causes_of(record), i) == 0;
    return false;
}

void conf_allow_for_version(struct conf_run *simulated, struct conf_run *real) {
    if (real->minor >= SIMULATED_MINOR)
        return;
    printf("allowed for Kubernetes 1.%d, which is older than the simulated 1.%d:\n"
           "  a broken CEL rule                 its message names the type of the value\n"
           "  format int32                      is not checked; the scale subresource still bounds replicas\n",
           real->minor, SIMULATED_MINOR);
    for (size_t i = 0; i < real->count && i < simulated->count; i++) {
        drop_types_of_rules(&real->records[i]);
        show_type_of_string(simulated->records[i].body, real->records[i].body);
        show_type_of_string(json_array_get(causes_of(&simulated->records[i]), 0),
                            json_array_get(causes_of(&real->records[i]), 0));
        if (!drop_int32_cause(&simulated->records[i]))
            continue;
        drop_int32_cause(&real->records[i]);
        /* It lists the causes, which are compared. */
        json_object_del(simulated->records[i].body, "message");
        json_object_del(real->records[i].body, "message");
    }
}
