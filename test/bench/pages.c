/* Runs in a guest: writes and checks pages of a file. Its generator is fast under emulation, and its pages are distinct
 * and incompressible. Those of `write-digits` are text, which compresses to about 3/8. All verbs take every STEP-th
 * page, beginning with FIRST. */
#include <err.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define PAGE_BYTES 4096
#define PAGE_WORDS (PAGE_BYTES / 8)
#define ODD UINT64_C(0x9e3779b97f4a7c15)

static void fill(uint64_t *page, uint64_t seed) {
    uint64_t state = (2 * seed + 1) * ODD;
    for (size_t i = 0; i < PAGE_WORDS; i++) {
        state = (state ^ state >> 29) * ODD;
        page[i] = state;
    }
}

static void turn_into_digits(uint64_t *page) {
    for (size_t i = 0; i < PAGE_WORDS; i++)
        page[i] = (page[i] >> 4 & UINT64_C(0x0707070707070707)) | UINT64_C(0x3030303030303030);
}

static uint64_t add(uint64_t sum, const uint64_t *page) {
    for (size_t i = 0; i < PAGE_WORDS; i++)
        sum = (sum ^ sum >> 29 ^ page[i]) * ODD;
    return sum;
}

int main(int argc, char **argv) {
    bool wants_digits = argc == 6 && strcmp(argv[1], "write-digits") == 0;
    if (!wants_digits && !(argc == 6 && strcmp(argv[1], "write") == 0) && !(argc == 5 && strcmp(argv[1], "sum") == 0))
        errx(2, "usage: pages write|write-digits FILE FIRST STEP SEED, or pages sum FILE FIRST STEP");
    uint64_t first = strtoull(argv[3], NULL, 10), step = strtoull(argv[4], NULL, 10), sum = 0;
    uint64_t seed = argc == 6 ? strtoull(argv[5], NULL, 10) : 0;
    if (step == 0)
        errx(2, "STEP must be at least 1");
    int fd = open(argv[2], O_RDWR | O_CLOEXEC);
    size_t bytes = fd < 0 ? 0 : (size_t)lseek(fd, 0, SEEK_END);
    uint64_t *words = fd < 0 ? MAP_FAILED : mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (words == MAP_FAILED)
        err(1, "map %s", argv[2]);
    for (uint64_t page = first; page < bytes / PAGE_BYTES; page += step) {
        if (argc == 6)
            fill(words + page * PAGE_WORDS, seed << 32 | page);
        else
            sum = add(sum, words + page * PAGE_WORDS);
        if (wants_digits)
            turn_into_digits(words + page * PAGE_WORDS);
    }
    if (argc == 5)
        printf("%016" PRIx64 "\n", sum);
    return 0;
}
