/* The paths to which a credential may be limited. Pure.
 *
 * Commas separate the items of a Secret, so only a wildcard can cover a path that contains a comma. A path gets no key
 * if it has percent-encoding, except of a space and `!+,:=@`. */
#ifndef CC_META_CREDENTIAL_PATH_H
#define CC_META_CREDENTIAL_PATH_H

/* path starts with a slash, and may have "*" as its last segment. Returns NULL if all servers should read it alike, and
 * otherwise a static phrase such as "has a query". The proxy's haproxy.cfg applies the same rule to requests. */
const char *cc_credential_path_problem(const char *path);

#endif
