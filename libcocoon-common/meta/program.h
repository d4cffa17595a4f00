/* The program of an agent: spec.agent.command and readinessProbe as annotations of its pod, which follow an edit in
 * place, and what the node says about them in the pod's Ready condition. Pure. */
#ifndef CC_META_PROGRAM_H
#define CC_META_PROGRAM_H

#include "api/pod.h"

/* A JSON object with the fields command, args and workingDir. The last is "/" also where the set has none, so
 * workingDirIsSet marks a "/" that the user wrote. */
#define CC_KEY_COMMAND "vm.cocoonstack.io/command"
/* JSON, as in the spec. */
#define CC_KEY_READINESS_PROBE "vm.cocoonstack.io/readiness-probe"

#define CC_PROGRAM_BYTES_MAX ((size_t)112 * 1024) /* of either annotation */
#define CC_PROGRAM_WORDS_MAX 64                   /* of each list */
#define CC_PROBE_HEADERS_MAX 16

/* Reasons of the Ready condition, once the guest itself is ready. */
#define CC_READY_PROGRAM "ProgramReady"
#define CC_READY_COMMAND_PENDING "CommandPending"
#define CC_READY_VARIABLES_PENDING "VariablesPending"
#define CC_READY_COMMAND_FAILED "CommandFailed"
#define CC_READY_PROBE_FAILED "ProbeFailed"

struct cc_words {
    const char **items;
    size_t count;
};
struct cc_command {
    struct cc_words words; /* command, then args; at least one unless uses_entrypoint */
    const char *working_dir;
    bool uses_entrypoint; /* the words, if any, replace only the image's CMD */
    bool has_working_dir; /* otherwise it is "/", and an image's WORKDIR comes first */
};
struct cc_readiness_probe {
    enum cc_probe_kind { CC_PROBE_EXEC, CC_PROBE_HTTP, CC_PROBE_TCP } kind;
    struct cc_words words;
    int32_t port;
    bool is_https;
    const char *target; /* path and query: begins with a slash, and is percent-encoded */
    struct cc_pair headers[CC_PROBE_HEADERS_MAX];
    size_t header_count;
    int32_t initial_delay_s, period_s, timeout_s, success_threshold, failure_threshold;
};

/* These apply the defaults. *ret is in the arena. INVALID names the field. */
CC_MUST_USE int cc_command_parse(const char *text, struct cc_arena *arena, struct cc_command *ret, struct cc_err *err);
/* For a plain image, which has a program of its own: command may be absent, and the text empty. */
CC_MUST_USE int cc_image_command_parse(const char *text, struct cc_arena *arena, struct cc_command *ret,
                                       struct cc_err *err);
CC_MUST_USE int cc_readiness_probe_parse(const char *text, const struct cc_pod_ports *ports, struct cc_arena *arena,
                                         struct cc_readiness_probe *ret, struct cc_err *err);

/* The Ready condition if only the program keeps it False, else NULL. Borrowed. */
const struct cc_condition *cc_pod_program_problem(const struct cc_pod *pod);
/* The pod is Ready, or would be without its program. Decisions about the guest's lifecycle use this. */
bool cc_pod_guest_is_ready(const struct cc_pod *pod);
/* The pod is Ready, and its node has confirmed its program if it has one. Older nodes ignore the annotations. */
bool cc_pod_program_is_ready(const struct cc_pod *pod);

#endif
