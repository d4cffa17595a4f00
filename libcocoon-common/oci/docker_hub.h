/* Docker Hub has three names, which logins and references use interchangeably. Pure. */
#ifndef CC_OCI_DOCKER_HUB_H
#define CC_OCI_DOCKER_HUB_H

#include <stdbool.h>

#define CC_DOCKER_HUB_SHORT "docker.io" /* the only one that does not serve the registry API */
#define CC_DOCKER_HUB_INDEX "index.docker.io"
#define CC_DOCKER_HUB_REGISTRY "registry-1.docker.io"

bool cc_is_docker_hub(const char *host);
/* The host to send requests to: a constant, or the argument. */
const char *cc_registry_api_host(const char *host);

#endif
