#include "rights.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/text.h"

#ifndef CC_TEST_TEMPLATES
#define CC_TEST_TEMPLATES "charts/cocoon/templates"
#endif
#define LINE_BYTES 512
#define RULES_MAX 64
#define SEGMENTS_MAX 10

/* Each list is as in the template, with spaces for its punctuation. */
struct rule {
    char groups[LINE_BYTES], resources[LINE_BYTES], verbs[LINE_BYTES];
};
struct rights {
    const char *templates[4];
    struct rule rules[RULES_MAX];
    size_t count;
};

static bool read_list(const char *line, const char *prefix, char ret[LINE_BYTES]) {
    if (!cc_text_starts_with(line, prefix))
        return false;
    snprintf(ret, LINE_BYTES, "%s", line + strlen(prefix));
    for (char *at = strpbrk(ret, "[],"); at; at = strpbrk(at, "[],"))
        *at = ' ';
    return true;
}

static void read_template(const char *name, struct rights *rights) {
    char line[LINE_BYTES];
    struct rule rule = {0};
    bool is_for_users = false;

    snprintf(line, sizeof line, CC_TEST_TEMPLATES "/%s.yaml", name);
    FILE *file = fopen(line, "re");

    cc_assert(file);
    while (fgets(line, sizeof line, file)) {
        is_for_users = strstr(line, "aggregate-to-") || (is_for_users && !cc_text_starts_with(line, "---"));
        if (is_for_users || read_list(line, "- apiGroups:", rule.groups) ||
            read_list(line, "  resources:", rule.resources) || !read_list(line, "  verbs:", rule.verbs))
            continue;
        cc_assert(rights->count < RULES_MAX);
        rights->rules[rights->count++] = rule;
    }
    fclose(file);
}

static const struct rights *rights_of(enum sim_daemon_kind kind) {
    static struct rights all[] = {
        [SIM_OPERATOR] = {.templates = {"operator-rbac", "retention-rbac", "host-guard", "autoscaling"}},
        [SIM_NODE] = {.templates = {"node-rbac", "node-environment-rbac", "encryption"}}};
    struct rights *rights = &all[kind];

    for (size_t i = rights->count == 0 ? CC_ARRAY_LENGTH(rights->templates) : 0; i-- > 0;)
        if (rights->templates[i])
            read_template(rights->templates[i], rights);
    return rights;
}

static const char *verb_of(const char *method, const char *path, bool has_name) {
    if (cc_text_equal(method, "GET"))
        return strstr(path, "watch=1") ? " watch " : has_name ? " get " : " list ";
    if (cc_text_equal(method, "DELETE"))
        return has_name ? " delete " : " deletecollection ";
    return cc_text_equal(method, "POST") ? " create " : cc_text_equal(method, "PUT") ? " update " : " patch ";
}

bool sim_rights_allow(struct sim_daemon *daemon, const char *method, const char *path) {
    const struct rights *rights = rights_of(daemon->kind);
    char copy[2 * LINE_BYTES], group[LINE_BYTES], resource[LINE_BYTES], *rest = copy + 1;
    const char *segments[SEGMENTS_MAX] = {0};

    snprintf(copy, sizeof copy, "%.*s", (int)strcspn(path, "?"), path);
    for (size_t i = 0; i < SEGMENTS_MAX; i++)
        segments[i] = strsep(&rest, "/");
    bool is_core = cc_text_equal(segments[0], "api");
    const char **target = segments + (is_core ? 2 : 3);

    if (cc_text_equal(target[0], "namespaces") && target[2])
        target += 2;
    if (!target[0])
        return true; /* discovery */
    snprintf(group, sizeof group, " %s ", is_core ? "\"\"" : segments[1]);
    snprintf(resource, sizeof resource, " %s%s%s ", target[0], target[2] ? "/" : "", cc_text_or(target[2], ""));
    for (const struct rule *rule = rights->rules; rule < rights->rules + rights->count; rule++) {
        if (strstr(rule->resources, resource) && strstr(rule->groups, group) &&
            strstr(rule->verbs, verb_of(method, path, target[1] != NULL)))
            return true;
    }
    sim_violation(daemon->world, "rights", "the chart does not allow %s to %s %s", daemon->name, method, path);
    return false;
}
