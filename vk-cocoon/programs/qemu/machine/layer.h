/* Images. Each is a squashfs, a kernel and an initramfs, named by the digest of its tar. They are never replaced:
 * a snapshot has parts of the squashfs in its page cache and needs the same bytes. A squashfs that another host has
 * built is imported as a further image, named by its own digest. A data image, which guests mount, is only a squashfs,
 * and is always named by the digest of that. */
#ifndef CQ_MACHINE_LAYER_H
#define CQ_MACHINE_LAYER_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/codec.h"
#include "cli/arguments.h"

#define IMAGE_BYTES_MAX (INT64_C(256) << 30) /* of the uncompressed tar */
#define BOOT_FILE_BYTES_MAX (INT64_C(256) << 20)

enum layer_file { LAYER_DISK, LAYER_KERNEL, LAYER_INITRAMFS, LAYER_DATA, LAYER_FILES };

verb_fn image_import, image_inspect_with_path, image_tag, image_pull, disk_inspect;
/* Points a new VM's config at the image that has the disk of the snapshot in the directory `files`, if there is one. */
void layer_choose(json_t *config, const char *files);
/* config: of a VM or a snapshot. The digest of its image's squashfs; dies when the host lacks it. Caller frees. */
char *layer_digest(const json_t *config);
/* Read-only. A config from outside must have passed layer_digest. */
int layer_open(const json_t *config, enum layer_file file);
/* Whether the image's process 1 extends the file system of a disk that has grown. Those of 0.6.0 and earlier do not. */
bool layer_extends_disk(const json_t *config);
/* Whether it reads disks/mount_table.h. Those of 0.7.0 and earlier do not. */
bool layer_mounts_images(const json_t *config);
/* Returns false unless the name ends with :data-HEX, as that of a data image does. */
bool layer_data_digest(const char *name, char ret[CC_DIGEST_BYTES]);
/* Opens the data image of such a name, read-only; dies when the host lacks it. */
int layer_open_data(const char *name);
/* Deletes the files of each image that has no name, VM or snapshot. */
int layers_collect(void);

#endif
