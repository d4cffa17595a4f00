/* The data images of the profile cocoon-qemu. The disk of such an image is the tar that was imported. */
#ifndef SIM_DATA_IMAGES_H
#define SIM_DATA_IMAGES_H

/* Carries out `image import`, `image inspect` or `image tag` if it names a data image, and returns whether it did. */
bool data_image_answers(int argc, char **argv);

#endif
