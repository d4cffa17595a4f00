/* Writing the annotation CC_KEY_ENVIRONMENT (meta/env_report.h). */
#ifndef VK_PROVIDER_PUBLISH_ENV_ANNOTATION_H
#define VK_PROVIDER_PUBLISH_ENV_ANNOTATION_H

#include "meta/env_report.h"
#include "provider/state/entry.h"

/* For the worker. Changes the tracked pod only; report NULL removes the annotation. True when that was a change. */
bool vk_env_annotation_set(struct vk_entry *entry, const struct cc_env_report *report);
/* One attempt to write a change. What fails is repeated by publish/refresh.h. */
CC_YIELDS void vk_env_annotation_flush(struct vk_entry *entry);

#endif
