/* hold_file PATH keeps that file open and mapped. For each line in the FIFO /dev/shm/ask, it drops the guest's caches
 * and writes to the FIFO /dev/shm/sums the number of requests so far, and the CRC-32 as read and as mapped. */
#include <err.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

static int open_or_exit(const char *path, int flags) {
    int fd = open(path, flags);

    if (fd < 0)
        err(1, "%s", path);
    return fd;
}

static unsigned long sum_as_read(int file) {
    static Bytef chunk[1 << 16];
    unsigned long sum = 0;
    ssize_t count;

    for (off_t offset = 0; (count = pread(file, chunk, sizeof chunk, offset)) > 0; offset += count)
        sum = crc32_z(sum, chunk, (size_t)count);
    return sum;
}

int main(int argc, char **argv) {
    if (argc != 2)
        errx(2, "usage: hold_file PATH");
    int file = open_or_exit(argv[1], O_RDONLY);
    size_t bytes = (size_t)lseek(file, 0, SEEK_END);
    Bytef *mapped = mmap(NULL, bytes, PROT_READ, MAP_SHARED, file, 0);

    if (mapped == MAP_FAILED || mkfifo("/dev/shm/sums", 0600) < 0 || mkfifo("/dev/shm/ask", 0600) < 0)
        err(1, "start");
    int requests = open_or_exit("/dev/shm/ask", O_RDWR);

    for (int count = 1; read(requests, &(char){0}, 1) == 1; count++) {
        int caches = open_or_exit("/proc/sys/vm/drop_caches", O_WRONLY), sums = open_or_exit("/dev/shm/sums", O_WRONLY);

        if (madvise(mapped, bytes, MADV_DONTNEED) < 0 || write(caches, "1", 1) < 0)
            err(1, "drop the caches");
        unsigned long sum = crc32_z(0, mapped, bytes);

        dprintf(sums, "%d %lu %lu\n", count, sum_as_read(file), sum);
        close(sums);
        close(caches);
    }
    return 1;
}
