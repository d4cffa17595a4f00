#include "oci/docker_hub.h"

#include <strings.h>

bool cc_is_docker_hub(const char *host) {
    return strcasecmp(host, CC_DOCKER_HUB_SHORT) == 0 || strcasecmp(host, CC_DOCKER_HUB_INDEX) == 0 ||
           strcasecmp(host, CC_DOCKER_HUB_REGISTRY) == 0;
}

const char *cc_registry_api_host(const char *host) {
    return strcasecmp(host, CC_DOCKER_HUB_SHORT) == 0 ? CC_DOCKER_HUB_INDEX : host;
}
