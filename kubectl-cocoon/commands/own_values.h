/* The variables and labels that the command line gives to a claim or a fork. Pure. */
#ifndef KC_COMMANDS_OWN_VALUES_H
#define KC_COMMANDS_OWN_VALUES_H

#include <jansson.h>

#include "args/arguments.h"

/* Returns the labels of --label or --pod-label as an object. New reference. */
json_t *kc_own_labels(const struct kc_values *given);
/* Appends to the lists env and envFrom of `holder`. A variable or source replaces one of the same name. */
void kc_own_variables_add(const struct kc_claim_arguments *given, json_t *holder);

#endif
