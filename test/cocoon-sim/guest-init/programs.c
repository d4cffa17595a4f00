#include "programs.h"

#include <fcntl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define WORDS_MAX 256
#define WORDS_BYTES 65536
#define INPUT_POLL_US 20000

static int open_file(const char *name) {
    return open(name, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
}

static void become_program(int input) {
    static char block[WORDS_BYTES];
    char *words[WORDS_MAX + 1] = {block};
    ssize_t length = read(open_file("words"), block, sizeof block - 1);
    size_t count = 0;
    for (ssize_t at = 0; at < length && count < WORDS_MAX; at += (ssize_t)strlen(block + at) + 1)
        words[count++] = block + at;
    dup2(input, 0);
    dup2(open_file("stdout"), 1);
    dup2(open_file("stderr"), 2);
    setenv("PATH", "/bin", 1);
    setpgid(0, 0);
    if (chdir("/") == 0)
        execvp(words[0], words);
    dprintf(2, "%s: command not found\n", words[0]);
    _exit(127);
}

static void feed(int output) {
    char bytes[4096];
    for (int file = open_file("stdin");; usleep(INPUT_POLL_US)) {
        bool is_complete = access("eof", F_OK) == 0;
        for (ssize_t count; (count = read(file, bytes, sizeof bytes)) > 0;)
            if (write(output, bytes, (size_t)count) != count)
                _exit(1);
        if (is_complete)
            _exit(0);
    }
}

static bool run(void) {
    int input[2], status = 0;
    if (pipe2(input, O_CLOEXEC))
        return false;
    pid_t feeder = fork();
    if (feeder == 0)
        feed(input[1]);
    close(input[1]);
    pid_t program = feeder < 0 ? -1 : fork();
    if (program == 0)
        become_program(input[0]);
    unsigned char code = 1;
    if (program > 0 && waitpid(program, &status, 0) == program)
        code = (unsigned char)(WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
    if (feeder > 0)
        kill(feeder, SIGKILL);
    return write(open_file("status"), &code, 1) == 1;
}

int program_start(const char *directory) {
    pid_t pid = fork();
    if (pid == 0)
        _exit(chdir(directory) != 0 || !run());
    return pid < 0;
}

int program_clear(const char *directory) {
    static const char *const names[] = {"words", "stdin", "eof", "stdout", "stderr", "status"};
    int fd = open(directory, O_DIRECTORY | O_CLOEXEC);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++)
        unlinkat(fd, names[i], 0);
    close(fd);
    return rmdir(directory) != 0;
}

int program_perl(int argc, char **argv) {
    static const char start[] = "ioctl(STDIN, ";
    char *rest;
    if (argc != 3 || strcmp(argv[1], "-e") != 0 || strncmp(argv[2], start, strlen(start)) != 0)
        return 2;
    unsigned long request = strtoul(argv[2] + strlen(start), &rest, 0);
    if (strcmp(rest, ", 0) or exit 1") != 0 || ioctl(0, request, 0) != 0)
        return 1;
    dprintf(open("/dev/console", O_WRONLY | O_NOCTTY), "guest: ioctl %#lx\n", request);
    return 0;
}
