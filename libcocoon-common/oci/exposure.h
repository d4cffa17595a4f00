/* Whether strangers can read what is pushed to the snapshot registry (docs/reference/registries.md#open-registries).
 * Each daemon asks the registry itself, so no object holds a verdict that somebody could forge.
 *
 * A registry that serves snapshots through an anonymous token is open too. The operator probes every minute, and a
 * node before each periodic copy. A probe that fails blocks nothing. A set that returns under its name, the
 * replacement of a lost guest, and pods that exist already still start. */
#ifndef CC_OCI_EXPOSURE_H
#define CC_OCI_EXPOSURE_H

#include "oci/registry.h"

/* The probe creates this repository as a snapshot would, so it gets the access of any new repository. */
#define CC_EXPOSURE_REPOSITORY "cocoon-probe"
#define CC_EXPOSURE_TAG "probe"
#define CC_EXPOSURE_PROBE_MS 10000
#define CC_EXPOSURE_VARIABLE "OCI_REGISTRY_OPEN" /* true: the administrator accepts an open registry */
#define CC_EXPOSURE_CAUSE "the registry serves snapshots without a login"
#define CC_EXPOSURE_REMEDY                                                                                             \
    "make all its repositories private, also " CC_EXPOSURE_REPOSITORY " and new ones, or accept that anyone "          \
    "can read the tenants' images, and their snapshots unless encrypted, with registry.open=true"

/* Reads a small artifact without a login, and pushes it first if it is absent. It stays in the registry.
 * *ret_is_open is written only on success. Any error means that the probe is unclear; err must not be NULL.
 * Bounded by CC_EXPOSURE_PROBE_MS. */
CC_YIELDS CC_MUST_USE int cc_exposure_probe(const struct cc_registry *registry, bool *ret_is_open, struct cc_err *err);

#endif
