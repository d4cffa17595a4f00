#include "process/user.h"

#include "system/io.h"
#include "system/text.h"

/* The highest value would mean "unchanged" to the kernel. */
static bool parse_id(const char *text, id_t *ret) {
    uint64_t number;

    if (!cg_parse_number(text, UINT32_MAX - 1, &number))
        return false;
    *ret = (id_t)number;
    return true;
}

/* Returns the account's name, "" for a number without an account, or NULL. */
static const char *find_account(const char *wanted, char *passwd, struct cg_user *user) {
    bool is_number = !wanted[0] || parse_id(wanted, &user->uid);

    while (passwd) {
        enum { NAME, PASSWORD, UID, GID, COMMENT, HOME, FIELDS };
        char *line = cg_field(&passwd, "\n"), *fields[FIELDS];
        id_t uid, gid;

        for (size_t i = 0; i < FIELDS; i++)
            fields[i] = cg_field(&line, ":");
        if (fields[NAME][0] == '#' || !parse_id(fields[UID], &uid) || !parse_id(fields[GID], &gid) ||
            !(is_number ? uid == user->uid : cg_equal(fields[NAME], wanted)))
            continue;
        user->uid = uid;
        user->gid = gid;
        if (fields[HOME][0])
            cg_copy(user->home, sizeof user->home, fields[HOME]);
        return fields[NAME];
    }
    return is_number ? "" : NULL;
}

static bool is_member(const char *account, char *members) {
    while (account[0] && members) {
        if (cg_equal(cg_field(&members, ","), account))
            return true;
    }
    return false;
}

static bool find_groups(const char *wanted, const char *account, char *group, struct cg_user *user) {
    while (group) {
        char *line = cg_field(&group, "\n");
        const char *name = cg_field(&line, ":");
        id_t gid;

        cg_field(&line, ":");
        if (name[0] == '#' || !parse_id(cg_field(&line, ":"), &gid))
            continue;
        if (wanted[0] && cg_equal(name, wanted)) {
            user->gid = gid;
            return true;
        }
        if (!wanted[0] && gid != user->gid && user->group_count < CG_GROUPS_MAX && is_member(account, line))
            user->groups[user->group_count++] = gid;
    }
    return !wanted[0];
}

bool cg_user_resolve(const char *wanted, char *passwd, char *group, struct cg_user *ret) {
    char *copy CG_AUTO_FREE = cg_format("%s", wanted);
    char *rest = copy;

    *ret = (struct cg_user){.home = "/", .group_count = 1};
    const char *account = find_account(cg_field(&rest, ":"), passwd, ret);
    const char *wanted_group = cg_field(&rest, "");

    if (!account || !(parse_id(wanted_group, &ret->gid) || find_groups(wanted_group, account, group, ret)))
        return false;
    ret->groups[0] = ret->gid;
    return true;
}

bool cg_user_find(const char *wanted, struct cg_user *ret) {
    char *passwd CG_AUTO_FREE = cg_read_file(AT_FDCWD, "/etc/passwd", CG_ACCOUNTS_BYTES_MAX, NULL);
    char *group CG_AUTO_FREE = cg_read_file(AT_FDCWD, "/etc/group", CG_ACCOUNTS_BYTES_MAX, NULL);

    return cg_user_resolve(wanted, passwd, group, ret);
}

char *cg_account_name(const char *accounts, id_t wanted) {
    char *copy CG_AUTO_FREE = cg_format("%s", accounts ? accounts : "");

    for (char *rest = copy; rest;) {
        char *line = cg_field(&rest, "\n");
        const char *name = cg_field(&line, ":");
        id_t id;

        cg_field(&line, ":");
        if (name[0] != '#' && parse_id(cg_field(&line, ":"), &id) && id == wanted)
            return cg_format("%s", name);
    }
    return cg_format("%u", wanted);
}
