#include "system/entropy.h"

#include <linux/random.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

bool cg_reseed(const struct cg_guest *guest, const void *seed, size_t bytes) {
    int count = (int)MIN(bytes, CG_SEED_BYTES_MAX);
    /* struct rand_pool_info */
    struct {
        int bits, bytes;
        char data[CG_SEED_BYTES_MAX];
    } pool = {.bits = count * 8, .bytes = count};

    if (count > 0)
        memcpy(pool.data, seed, (size_t)count);
    bool is_added = count == 0 || ioctl(guest->random, RNDADDENTROPY, &pool) == 0;

    explicit_bzero(&pool, sizeof pool);
    return is_added && ioctl(guest->random, RNDRESEEDCRNG, 0) == 0;
}

uint64_t cg_random(void) {
    uint64_t number = 0;

    if (syscall(SYS_getrandom, &number, sizeof number, GRND_INSECURE) < 0)
        abort();
    return number;
}
