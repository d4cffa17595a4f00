/* Runs in which the users' images are plain, so that nodes prepare them. Their authors rebuild them meanwhile, and
 * their registry is slow or down at times. */
#ifndef SIM_PLAIN_IMAGES_H
#define SIM_PLAIN_IMAGES_H

#include "images/merger.h"
#include "sim.h"

void sim_plain_images_build(struct sim_world *world);
void sim_plain_images_free(struct sim_world *world);
CC_YIELDS void sim_plain_images_run(void *arg);
/* Zeroed if the nodes of this run prepare nothing. */
struct vk_merger sim_plain_images_merger(struct sim_daemon *node);
#define SIM_OWN_REGISTRY "own.example" /* a node puts it before the names of images that it finds there */
/* The name that users know a VM's image by; borrowed from the world or the argument. */
const char *sim_source_of_image(const struct sim_world *world, const char *image);

#endif
