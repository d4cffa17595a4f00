/* Prepares the guest after a boot, a resume or a fork. It may be killed and repeated at any point. */
#ifndef CG_SETUP_SETUP_H
#define CG_SETUP_SETUP_H

#include "system/guest.h"

/* Exits with 0, or with 64 plus the bits of the parts that failed (enum vk_setup_part). */
cg_verb cg_setup;

#endif
