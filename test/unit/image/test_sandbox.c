#include <check.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "sandbox.h"
#include "support/runner.h"

static bool is_refused(long result) {
    return result < 0 && errno == EPERM;
}

/* Returns the number of the first expectation that fails. */
static int try_calls(char *self) {
    pid_t pid = getpid();
    if (ci_sandbox_enter(NULL) < 0)
        return 1;
    const bool holds[] = {
        is_refused(open(self, O_RDONLY)),
        is_refused(socket(AF_UNIX, SOCK_STREAM, 0)),
        is_refused(execv("", (char *[]){self, NULL})),
        is_refused(syscall(SYS_clone, SIGCHLD, 0, 0, 0, 0)),
        is_refused(kill(pid, 0)),
        write(STDOUT_FILENO, "", 0) == 0,
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(holds); i++)
        if (!holds[i])
            return 2 + (int)i;
    return 0;
}

/* In a new program, since neither Check nor valgrind can run in the sandbox. */
START_TEST(sandbox__refuses_files_sockets_and_processes) {
    pid_t child = fork();
    if (child == 0)
        _exit(execl(program_invocation_name, program_invocation_name, "confined", NULL));
    int status = -1;
    ck_assert_int_eq(waitpid(child, &status, 0), child);
    ck_assert_int_eq(status, 0);
}
END_TEST

int main(int argc, char **argv) {
    if (argc == 2 && strcmp(argv[1], "confined") == 0)
        _exit(try_calls(argv[0]));
    TCase *tests = tcase_create("sandbox");
    tcase_set_timeout(tests, 30);
    tcase_add_test(tests, sandbox__refuses_files_sockets_and_processes);
    return cc_test_main("sandbox", tests);
}
