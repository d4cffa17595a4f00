/* A proxy that always has every key, and whose roots the story of credentials changes. */
#ifndef SIM_CREDENTIALS_H
#define SIM_CREDENTIALS_H

#include "network/credentials.h"
#include "sim.h"

/* Without ops in any other story. */
struct vk_credentials_port sim_credentials_port(struct sim_daemon *daemon);

#endif
