#include "args/credentials.h"

#include <ctype.h>
#include <strings.h>

#include "base/text.h"
#include "meta/credential_path.h"

#define HTTPS "https://"
#define TYPE_PREFIX "secret/" /* as `-o name` prints it */

static char *copy_in_lower_case(const char *text, size_t length, struct cc_arena *arena) {
    char *copy = cc_arena_printf(arena, "%.*s", (int)length, text);

    for (char *at = copy; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    return copy;
}

static struct cc_pair split(const char *assignment, struct cc_arena *arena) {
    size_t length = strcspn(assignment, "=");
    const char *domain = copy_in_lower_case(assignment, length, arena);
    const char *secret = assignment[length] ? assignment + length + 1 : "";

    return (struct cc_pair){domain, cc_text_starts_with(secret, TYPE_PREFIX) ? secret + strlen(TYPE_PREFIX) : secret};
}

struct cc_pair kc_replaced_credential(const struct kc_credential_arguments *arguments, int index,
                                      struct cc_arena *arena) {
    return split(arguments->replacements[index], arena);
}

struct cc_strmap kc_replaced_credentials(const struct kc_credential_arguments *arguments, struct cc_arena *arena) {
    struct cc_strmap secrets = {0};

    for (int i = 0; i < arguments->replacement_count; i++) {
        struct cc_pair pair = split(arguments->replacements[i], arena);
        cc_strmap_set(&secrets, arena, pair.key, pair.value);
    }
    return secrets;
}

int kc_arguments_add_credential(struct kc_credential_arguments *arguments, const char *value, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap earlier = kc_replaced_credentials(arguments, &arena);
    struct cc_pair pair = split(value, &arena);

    if (!cc_egress_name_is_valid(pair.key) || !cc_name_is_dns1123_subdomain(pair.value))
        return cc_err_set(err, CC_INVALID,
                          "--credential: expected DOMAIN=SECRET, such as api.example.com=my-key; `kubectl cocoon "
                          "credential` creates the Secret");
    if (cc_strmap_has(&earlier, pair.key) || earlier.count == CC_EGRESS_CREDENTIALS_MAX)
        return cc_err_set(err, CC_INVALID, "--credential may be given once for each of at most %d domains",
                          CC_EGRESS_CREDENTIALS_MAX);
    arguments->replacements[arguments->replacement_count++] = value;
    return 0;
}

/* The parser of the Secret checks the names. */
int kc_arguments_add_domain(struct kc_credential_arguments *arguments, const char *value, struct cc_err *err) {
    if (arguments->domain_count == KC_DOMAINS_MAX || !cc_utf8_is_valid(value, strlen(value)))
        return cc_err_set(err, CC_INVALID, "--domain takes a domain name, and may be given %d times", KC_DOMAINS_MAX);
    if (strpbrk(value + strcspn(value, "/"), ", \t\r\n"))
        return cc_err_set(err, CC_INVALID,
                          "--domain: a comma or space would end the path; write %%2C or %%20, or repeat the flag");
    arguments->domains[arguments->domain_count++] = value;
    return 0;
}

struct repository {
    const char *host, *path; /* the path is without .git, and may be empty */
};

static char *cut_suffix(char *text, const char *suffix) {
    if (cc_text_ends_with(text, suffix))
        text[strlen(text) - strlen(suffix)] = '\0';
    return text;
}

static struct repository split_url(const char *url, struct cc_arena *arena) {
    url += strncasecmp(url, HTTPS, strlen(HTTPS)) == 0 ? strlen(HTTPS) : 0;
    size_t length = strcspn(url, "/");

    return (struct repository){cut_suffix(copy_in_lower_case(url, length, arena), ":443"),
                               cut_suffix(cut_suffix(cc_arena_strdup(arena, url + length), "/"), ".git")};
}

int kc_arguments_add_repository(struct kc_credential_arguments *arguments, const char *value, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct repository repository = split_url(value, &arena);
    const char *problem = cc_credential_path_problem(cc_arena_printf(&arena, "%s/", repository.path));
    /* Other tools take TEAM/APP for a repository on their default host. */
    bool has_host = strncasecmp(value, HTTPS, strlen(HTTPS)) == 0 || strchr(repository.host, '.');

    if (!has_host || !cc_egress_name_is_valid(repository.host) || !*repository.path || strchr(repository.path, '*'))
        return cc_err_set(err, CC_INVALID,
                          "--git: expected the HTTPS URL of one repository, without a user, password or port, such as "
                          "https://git.example.com/team/app.git");
    if (problem)
        return cc_err_set(err, CC_INVALID, "--git: the repository's path %s", problem);
    if (arguments->repository_count == KC_REPOSITORIES_MAX)
        return cc_err_set(err, CC_INVALID, "--git may be given %d times", KC_REPOSITORIES_MAX);
    arguments->repositories[arguments->repository_count++] = value;
    return 0;
}

/* A repository gets the endpoints of git's smart HTTP protocol, which hosts serve with and without .git. LFS is left
 * out, because some hosts copy the request's Authorization header into its responses. */
const char *kc_credential_domains(const struct kc_credential_arguments *arguments, struct cc_arena *arena) {
    static const char *const endpoints[] = {"info/refs", "git-upload-pack", "git-receive-pack"};
    const char *list = "";

    for (int i = 0; i < arguments->domain_count; i++)
        list = cc_arena_printf(arena, "%s,%s", list, arguments->domains[i]);
    for (int i = 0; i < arguments->repository_count; i++) {
        struct repository repository = split_url(arguments->repositories[i], arena);
        const char *base = cc_arena_printf(arena, "%s%s", repository.host, repository.path);

        for (size_t k = 0; k < CC_ARRAY_LENGTH(endpoints); k++)
            list = cc_arena_printf(arena, "%s,%s.git/%s,%s/%s", list, base, endpoints[k], base, endpoints[k]);
    }
    return *list ? list + 1 : list;
}
