/* What was built: from git when the build had it, else "unknown". Literals for the life of the process. */
#ifndef CC_BASE_VERSION_H
#define CC_BASE_VERSION_H

/* From hack/version: "v0.3.0" for a release, "v0.3.0-gabcdef1" before it. */
const char *cc_version(void);
/* The commit. */
const char *cc_revision(void);
/* RFC 3339 time of the commit: builds of one commit are equal. */
const char *cc_build_time(void);
/* "<program>/<version> (linux/<arch>)", the arch as Go names it. Caller frees. */
char *cc_user_agent_new(const char *program);

#endif
