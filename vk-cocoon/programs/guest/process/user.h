/* An image's USER, resolved as container runtimes do: from /etc/passwd and /etc/group, without NSS. */
#ifndef CG_PROCESS_USER_H
#define CG_PROCESS_USER_H

#include <limits.h>
#include <stdbool.h>
#include <sys/types.h>

#define CG_ACCOUNTS_BYTES_MAX ((size_t)16 << 20)
#define CG_GROUPS_MAX 1024 /* further memberships are ignored */

struct cg_user {
    uid_t uid;
    gid_t gid, groups[CG_GROUPS_MAX];
    size_t group_count;
    char home[PATH_MAX];
};
/* `wanted` is [USER][:GROUP], by name or number. Returns false for an unknown name. An unknown uid has group 0 and the
 * home /. An explicit group replaces all memberships. Modifies the files' contents, each of which may be NULL. */
bool cg_user_resolve(const char *wanted, char *passwd, char *group, struct cg_user *ret);
/* The same with the files as they are now. */
bool cg_user_find(const char *wanted, struct cg_user *ret);
/* The name for an id in the content of /etc/passwd or /etc/group, which may be NULL, or else the id in decimal.
 * The caller frees it. */
char *cg_account_name(const char *accounts, id_t wanted);

#endif
