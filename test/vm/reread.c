/* Runs in a guest: `reread FILE` deletes a file that is in memory, waits until the host has taken some of its pages,
 * and reads every sixteenth again without writing it. Prints how many of them have become zero. */
#include <elf.h>
#include <err.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#define PAGE_BYTES 4096
#define PAGES_MAX 16384
#define SEGMENTS_MAX 64
#define FRAME_NUMBER ((UINT64_C(1) << 55) - 1)
#define POLLS 16
#define POLL_US 500000

static uint64_t entries[PAGES_MAX];
static Elf64_Phdr segments[SEGMENTS_MAX];

static int open_or_exit(const char *path) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        err(1, "open %s", path);
    return fd;
}

static void read_at(int fd, void *into, size_t count, uint64_t offset) {
    if (pread(fd, into, count, (off_t)offset) != (ssize_t)count)
        err(1, "read");
}

/* Returns the number of the file's pages, and keeps their pagemap entries in `entries`. */
static size_t locate_and_delete(const char *path) {
    int file = open_or_exit(path);
    size_t count = MIN((size_t)lseek(file, 0, SEEK_END) / PAGE_BYTES, PAGES_MAX);
    void *pages = mmap(NULL, count * PAGE_BYTES, PROT_READ, MAP_SHARED | MAP_POPULATE, file, 0);
    if (pages == MAP_FAILED)
        err(1, "map %s", path);
    read_at(open_or_exit("/proc/self/pagemap"), entries, count * sizeof *entries, (uintptr_t)pages / PAGE_BYTES * 8);
    if (munmap(pages, count * PAGE_BYTES) || close(file) || unlink(path))
        err(1, "delete %s", path);
    return count;
}

static uint64_t first_word(int core, uint64_t address) {
    uint64_t word = 1;
    for (const Elf64_Phdr *segment = segments; segment < segments + SEGMENTS_MAX; segment++)
        if (segment->p_type == PT_LOAD && address >= segment->p_paddr && address - segment->p_paddr < segment->p_memsz)
            read_at(core, &word, sizeof word, segment->p_offset + address - segment->p_paddr);
    return word;
}

static size_t count_zero(int core, size_t count, size_t step) {
    size_t zero = 0;
    for (size_t i = 0; i < count; i += step)
        zero += first_word(core, (entries[i] & FRAME_NUMBER) * PAGE_BYTES) == 0;
    return zero;
}

int main(int argc, char **argv) {
    Elf64_Ehdr header;
    if (argc != 2)
        errx(2, "usage: reread FILE");
    int core = open_or_exit("/proc/kcore");
    read_at(core, &header, sizeof header, 0);
    read_at(core, segments, MIN(header.e_phnum, SEGMENTS_MAX) * sizeof *segments, header.e_phoff);
    size_t count = locate_and_delete(argv[1]);
    for (int poll = 0; poll < POLLS && count_zero(core, count, 256) < count / 1024; poll++)
        usleep(POLL_US);
    printf("%zu\n", count_zero(core, count, 16));
    return 0;
}
