/* The kernel's random state, which all clones of a snapshot share until it is reseeded. */
#ifndef CG_SYSTEM_ENTROPY_H
#define CG_SYSTEM_ENTROPY_H

#include "system/guest.h"

#define CG_SEED_BYTES_MAX 512

/* Mixes in the first CG_SEED_BYTES_MAX bytes, and makes the kernel use them at once. A failure sets errno. */
bool cg_reseed(const struct cg_guest *guest, const void *seed, size_t bytes);
/* Never blocks, even early in a boot. For identifiers, not for keys. */
uint64_t cg_random(void);

#endif
