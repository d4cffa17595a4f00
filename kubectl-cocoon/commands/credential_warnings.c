#include "commands/credential_warnings.h"

#include "base/text.h"

#define NAME_BYTES_MAX 64 /* some tokens have a "=" after a longer part */
#define BLANKS " \t"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-.\""

/* A line of a script, or of an .env, INI, YAML or JSON file. The padding of base64 and ID:SECRET do not count. */
static bool is_assignment(const char *key) {
    static const char *const keywords[] = {"export ", "set ", "$env:"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(keywords); i++)
        key += cc_text_starts_with(key, keywords[i]) ? strlen(keywords[i]) : 0;
    size_t length = strspn(key, NAME_CHARACTERS);
    const char *rest = key + length + strspn(key + length, BLANKS);

    return length > 0 && length <= NAME_BYTES_MAX &&
           ((*rest == '=' && rest[strspn(rest, "=")] != '\0') || cc_text_starts_with(rest, ": "));
}

static bool is_printable_ascii(const char *text) {
    while (*text >= ' ' && *text <= '~')
        text++;
    return *text == '\0';
}

void kc_warn_of_key(struct kc_app *app, const char *key) {
    if (strchr("\"'`", *key) && key[strlen(key) - 1] == *key)
        fputs("warning: the quotes around the key are stored as part of it\n", app->progress);
    if (is_assignment(key))
        fputs("warning: the input looks like NAME=VALUE or NAME: VALUE, and all of it is stored as the key; if the "
              "key is only the value, repeat the command with that\n",
              app->progress);
    if (*key == '$')
        fputs("warning: the key starts with $; if it is a variable, your shell has not expanded it\n", app->progress);
    if (!is_printable_ascii(key))
        fputs("warning: the key has a character that is not printable ASCII; copying from a web page or a document "
              "can add an invisible one, such as a no-break space\n",
              app->progress);
}

static bool may_include_lfs(const struct cc_credential *credential, bool is_password) {
    for (size_t i = 0; i < credential->paths.count; i++)
        if (cc_text_ends_with(credential->paths.items[i], is_password ? "/*" : ".git/*"))
            return true;
    return is_password && credential->domains.count > 0;
}

void kc_warn_of_credential(struct kc_app *app, const struct cc_credential *credential) {
    const char *username = app->arguments.credential.username;

    if (cc_text_equal(credential->header, "authorization") && !strchr(credential->value, ' '))
        fputs("warning: the header will be `Authorization: KEY`; for `Authorization: Bearer KEY`, add --bearer\n",
              app->progress);
    if (!strcasestr("," CC_CREDENTIAL_DEFAULT_HEADERS ",", cc_arena_printf(&app->arena, ",%s,", credential->header)))
        fputs("warning: nodes refuse this header unless node.guestNetwork.credentialHeaders lists it\n", app->progress);
    if (username && (!is_printable_ascii(username) || *username == ' ' || cc_text_ends_with(username, " ")))
        fputs("warning: --username starts or ends with a space, or has a character that is not printable ASCII\n",
              app->progress);
    if (may_include_lfs(credential, username != NULL))
        fputs("warning: on a git host, these paths include LFS, in whose responses Gitea and GitLab can return the key "
              "to the guest; for a repository, use --git URL instead of --domain\n",
              app->progress);
    for (size_t i = 0; i < credential->paths.count; i++) {
        if (cc_text_ends_with(credential->paths.items[i], "/"))
            fprintf(app->progress, "warning: %s allows only that exact path; for those below it, append *\n",
                    credential->paths.items[i]);
    }
}

static bool has_paths(const struct cc_credential *credential, const char *name, struct cc_arena *arena) {
    return cc_credential_paths_of(credential, name, arena).count > 0;
}

/* item: NAME/PATH. */
static bool lists_path(const struct cc_credential *credential, const char *item) {
    for (size_t i = 0; i < credential->paths.count; i++) {
        const char *own = credential->paths.items[i];

        if (cc_text_ends_with(own, "*") ? strncmp(own, item, strlen(own) - 1) == 0 : cc_text_equal(own, item))
            return true;
    }
    return false;
}

void kc_warn_of_rotation(struct kc_app *app, const struct cc_credential *before, const struct cc_credential *after) {
    if (!cc_text_equal(before->header, after->header))
        fprintf(app->progress, "warning: the header changes; to keep it, repeat the command with --header %s\n",
                before->header);
    for (size_t i = 0; i < before->domains.count; i++) {
        const char *name = before->domains.items[i];

        if (!cc_strlist_has(&after->domains, name) && !has_paths(after, name, &app->arena))
            fprintf(app->progress, "warning: a domain is removed; to keep it, repeat the command and add --domain %s\n",
                    name);
    }
    for (size_t i = 0; i < after->domains.count; i++) {
        if (has_paths(before, after->domains.items[i], &app->arena))
            fprintf(app->progress, "warning: the key was limited to some paths of %s, and is now sent for all\n",
                    after->domains.items[i]);
    }
    for (size_t i = 0; i < before->paths.count; i++) {
        const char *path = before->paths.items[i];
        const char *name = cc_arena_printf(&app->arena, "%.*s", (int)strcspn(path, "/"), path);

        if (!lists_path(after, path) && !cc_strlist_has(&after->domains, name))
            fprintf(app->progress, "warning: %s is removed; to keep it, repeat the command with its flag\n", path);
    }
}
