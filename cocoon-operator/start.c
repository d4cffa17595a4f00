#include "app.h"

#include <stdio.h>

#include "activator/process.h"
#include "aio/io.h"
#include "aio/loop.h"
#include "aio/signal.h"
#include "obs/log.h"
#include "apply_crds.h"
#include "base/text.h"
#include "base/version.h"
#include "hosts/guard_process.h"
#include "options.h"

int op_main(int argc, char **argv) {
    if (argc > 1 && cc_text_equal(argv[1], "apply-crds"))
        return op_apply_crds_main(argc - 1, argv + 1);
    if (argc > 1 && cc_text_equal(argv[1], "activator"))
        return op_activator_main(argc - 1, argv + 1);
    if (argc == 2 && cc_text_equal(argv[1], "guard"))
        return op_guard_main();
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_options options;
    struct cc_err err = {0};
    switch (op_options_parse(argc, argv, NULL, NULL, &arena, &options, &err)) {
    case OP_OPTIONS_RUN:
        break;
    case OP_OPTIONS_VERSION:
        printf("cocoon-operator %s (commit %s, built %s)\n", cc_version(), cc_revision(), cc_build_time());
        return 0;
    case OP_OPTIONS_HELP:
        fputs(op_options_usage(), stdout);
        return 0;
    case OP_OPTIONS_USAGE:
        fprintf(stderr, "%s\n%s", err.msg, op_options_usage());
        return 2;
    case OP_OPTIONS_FATAL:
        fprintf(stderr, "%s\n", err.msg);
        return 1;
    }
    if (cc_log_setup("OPERATOR_LOG_LEVEL", options.log_level, options.log_format, &err) != 0) {
        fprintf(stderr, "setup log: %s\n", err.msg);
        return 1;
    }
    cc_signal_setup();
    struct cc_loop *loop = cc_loop_new();
    int code = op_app_run(loop, &options);
    cc_loop_free(loop);
    cc_work_shutdown();
    return code;
}
