/* What a command line of `kubectl cocoon` says, once it is parsed. */
#ifndef KC_ARGS_PARSED_H
#define KC_ARGS_PARSED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "args/credentials.h"

#define KC_NAMES_MAX 256
#define KC_FORKS_MAX (KC_NAMES_MAX - 1)
#define KC_VALUES_MAX 64
#define KC_GROUPS_MAX 32
#define KC_KEY_MANAGED_BY "app.kubernetes.io/managed-by"
#define KC_DEFAULT_TIMEOUT_MS INT64_C(600000)
#define KC_DEFAULT_LIMIT_BYTES (INT64_C(4) << 30)
#define KC_TIMEOUT_MAX_MS (INT64_C(7) * 24 * 3600 * 1000)

enum kc_command {
    KC_STATUS,
    KC_SUSPEND,
    KC_WAKE,
    KC_MIGRATE,
    KC_HIBERNATE,
    KC_SNAPSHOT,
    KC_RESTORE,
    KC_REBOOT,
    KC_FORK,
    KC_CLAIM,
    KC_CREDENTIAL,
    KC_SNAPSHOTS,
    KC_LIST,
    KC_IMAGE_LOAD,
    KC_IMAGE_UNUSED,
    KC_DOCTOR,
    KC_CREATE,
    KC_EXEC,
    KC_SHELL,
    KC_CP,
    KC_PORT_FORWARD,
    KC_LOGS,
    KC_DELETE,
    KC_BUILD,
    KC_DIFF,
    KC_EXPORT,
    KC_VERSION,
    KC_HELP,
};

/* For sets of commands. */
#define KC_ONLY(command) (1U << (command))

enum kc_output { KC_OUTPUT_TEXT, KC_OUTPUT_JSON, KC_OUTPUT_YAML, KC_OUTPUT_NAME, KC_OUTPUT_WIDE };

/* The checks of `doctor`, in the order in which they are printed. */
enum kc_check {
    KC_CHECK_CRDS,
    KC_CHECK_OPERATOR,
    KC_CHECK_NODES,
    KC_CHECK_CLI,
    KC_CHECK_KUBELET,
    KC_CHECK_REGISTRY,
    KC_CHECK_NETWORK, /* not without KC_CHECK_NODES */
    KC_CHECK_DRAIN,   /* likewise */
    KC_CHECK_UPGRADE, /* only with --upgrade, and then alone */
    KC_CHECK_KEYS,    /* only with --keys */
    KC_CHECK_SANDBOX, /* only with --sandbox */
};
#define KC_CHECK_COUNT (KC_CHECK_SANDBOX + 1)

/* kubectl's flags that override the kubeconfig. */
struct kc_connection {
    const char *kubeconfig, *context;
    const char *server, *certificate_authority, *tls_server_name;
    const char *token, *client_certificate, *client_key;
    const char *as_user, *as_uid, *as_groups[KC_GROUPS_MAX];
    int as_group_count;
    bool insecure;
};

/* Of a flag that may be repeated; valid UTF-8. */
struct kc_values {
    const char *items[KC_VALUES_MAX];
    int count;
};

/* create and fork take the variables and labels too. exec and shell take env, the command and the streams. */
struct kc_claim_arguments {
    struct kc_values env, pod_labels; /* each is KEY=VALUE; for exec and shell, also KEY alone */
    struct kc_values secrets, config_maps;
    char *const *command; /* the words after --; NULL = the claim is kept */
    int command_count;
    bool has_stdin, has_tty;
};

/* Of create, which has exactly one of the three sources. */
struct kc_create_arguments {
    const char *image, *pool, *snapshot;
    int64_t idle_s; /* 0 = none */
    bool has_no_egress;
    bool accepts_missing_policies; /* also of fork */
    struct kc_values mounts;       /* each is PATH=IMAGE */
};

/* Of exec, shell, cp, port-forward and logs. */
struct kc_session_arguments {
    const char *workdir, *user;
    const char *remote, *local_path; /* cp, which has no names; the first is SANDBOX:PATH */
    size_t name_offset;              /* of the name in it, after its TYPE/ */
    bool is_upload;
    int64_t limit_bytes;    /* of a download; 0 = KC_DEFAULT_LIMIT_BYTES */
    struct kc_values ports; /* port-forward */
    const char *address;
    const char *tail, *since; /* logs; kubectl checks them */
    bool follows;
};

/* Of create and reboot. cpu is a positive quantity, and kc_size_quantity accepts the others. */
struct kc_size_arguments {
    const char *cpu, *memory, *storage;
};

/* `fork` and `restore` accept a set's name with this suffix in place of a snapshot's. It stays part of the name. */
#define KC_LATEST_SUFFIX ":latest"

/* The type with which a name was given, where a command takes several. */
enum kc_name_type { KC_NAME_UNTYPED, KC_NAME_OF_SET, KC_NAME_OF_CLAIM, KC_NAME_OF_OTHER };

/* Strings are borrowed from argv; NULL = not given. */
struct kc_arguments {
    enum kc_command command;
    const char *names[KC_NAMES_MAX]; /* without their TYPE/ */
    enum kc_name_type name_types[KC_NAMES_MAX];
    int name_count;
    enum kc_command help_topic; /* of KC_HELP; KC_HELP = all commands */
    const char *namespace, *selector;
    struct kc_connection connection;
    struct kc_claim_arguments claim;
    struct kc_credential_arguments credential;
    struct kc_size_arguments size;
    struct kc_create_arguments create;
    struct kc_session_arguments session;
    struct kc_values labels;    /* create, fork: each is KEY=VALUE */
    enum kc_name_type selected; /* delete: the type before -l or --all; OTHER = snapshots */
    int command_index;          /* in argv */
    const char *registry;
    const char *node; /* fork --node */
    enum kc_output output;
    bool all_namespaces, all, no_headers;
    bool wait, watch, dry_run;
    bool is_shared;                  /* image load: for all namespaces */
    bool has_wait;                   /* --wait was given, with either value */
    const char *field_manager;       /* NULL or "" = the default */
    bool wake;                       /* hibernate --wake */
    bool source_is_pod;              /* snapshot: the first name is that of a pod */
    bool direct_kubelet;             /* doctor */
    const char *keys;                /* doctor: their namespace; NULL = not checked */
    const char *sandbox, *node_pool; /* doctor: an image to boot, and where; each may be NULL */
    const char *upgrade;             /* doctor: a file of manifests; NULL = not checked */
    bool client;                     /* version --client; the plugin has no other version to print */
    bool skip[KC_CHECK_COUNT];
    int64_t timeout_ms;         /* of the wait; always positive */
    bool has_timeout;           /* --timeout was given */
    int32_t fork_count;         /* fork --count; 0 = not given */
    int64_t request_timeout_ms; /* 0 = the client's own limit */
    int64_t ttl_s;              /* create and snapshot --ttl; 0 = none */
    int32_t verbosity;
};

#endif
