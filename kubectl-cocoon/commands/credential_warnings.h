/* Warnings about a credential that is valid, but probably not what its author meant. None quotes the key. */
#ifndef KC_COMMANDS_CREDENTIAL_WARNINGS_H
#define KC_COMMANDS_CREDENTIAL_WARNINGS_H

#include "cluster/context.h"
#include "meta/credential_secret.h"

/* All write to app->progress. key: as it was typed, without `Bearer`; not empty. */
void kc_warn_of_key(struct kc_app *app, const char *key);
void kc_warn_of_credential(struct kc_app *app, const struct cc_credential *credential);
void kc_warn_of_rotation(struct kc_app *app, const struct cc_credential *before, const struct cc_credential *after);

#endif
