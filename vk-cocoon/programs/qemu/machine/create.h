/* `vm run` and `vm clone`. One that fails leaves nothing; one that is killed leaves a `creating` record. */
#ifndef CQ_MACHINE_CREATE_H
#define CQ_MACHINE_CREATE_H

#include <stdint.h>

#include "cli/arguments.h"

#define VCPUS_MAX 255
#define MEMORY_BYTES_MAX (INT64_C(512) << 30)
#define STORAGE_BYTES_MAX (INT64_C(1) << 40)

verb_fn vm_run, vm_clone;

#endif
