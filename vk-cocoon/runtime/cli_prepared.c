/* What the CLI needs to take a prepared image.
 *
 * cocoon 0.4.2 and earlier crash in the import of a kernel. A CLI without `vm hibernate` therefore gets `image pull
 * NAME`, with `HTTPS_PROXY` set to a port of vk-cocoon on 127.0.0.1 that serves the uncompressed tar as the only
 * layer. The port exists for that call, forwards nothing, and needs a random password that only the call's
 * environment has. The layer has the same digest as after an import. */
#include <string.h>

#include "oci/docker_hub.h"
#include "runtime/cli_internal.h"
#include "runtime/image_name.h"
#include "runtime/image_proxy.h"

/* cocoon has mkfs.erofs set all file times to 1970. With this variable it only clamps them, to the year 2106. Snapshots
 * depend on the bytes of the file system, so the value must never change, nor apply to other images. */
void vk_cli_keep_file_times(const char *image, struct cc_process_options *options, struct cc_arena *arena) {
    if (vk_image_is_plain(image))
        vk_cli_set_variable(options, "SOURCE_DATE_EPOCH=4294967295", arena);
}

/* The certificate travels on stdin, since the child may be in another mount namespace. */
CC_YIELDS static int pull_through(struct vk_cocoon_cli *cli, struct vk_cli_call *call,
                                  const struct vk_image_proxy *proxy, struct cc_err *err) {
    const char *variables[] = {cc_arena_printf(&call->arena, "HTTPS_PROXY=%s", vk_image_proxy_url(proxy)),
                               "https_proxy=", "NO_PROXY=", "no_proxy=", "SSL_CERT_FILE=/dev/stdin"};
    const char *certificate = vk_image_proxy_certificate(proxy);
    struct cc_process_options options;
    struct cc_exit exit = {0};
    int rc = vk_cli_options(cli, call, &options, err);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(variables); i++)
        vk_cli_set_variable(&options, variables[i], &call->arena);
    vk_cli_keep_file_times(call->subject, &options, &call->arena);
    vk_cli_end_with_us(cli, &options);
    cc_buf_init(&call->out, VK_CLI_ERROR_BYTES_MAX);
    rc = cc_process_run_with(&options, certificate, strlen(certificate), &call->out, NULL, &exit, err);
    if (rc != 0)
        return vk_cli_start_failed(cli, call->verb, rc, err);
    if (exit.signal == 0 && exit.status == 0)
        return 0;
    if (vk_image_proxy_error(proxy)->code == CC_LIMIT)
        return cc_err_set(err, CC_LIMIT, "%s", vk_image_proxy_error(proxy)->msg);
    return cc_err_set(err, CC_IO, "cocoon %s %s: %s (output: %s)", call->verb, call->subject,
                      vk_cli_exit_text(&exit, &call->arena), vk_cli_shown_text(&call->out, &call->arena));
}

int vk_cli_image_pull_tar(void *ctx, const char *name, const struct vk_tar_source *tar, struct cc_err *err) {
    struct vk_cli_call call cc_cleanup(vk_cli_call_done);
    struct vk_image_proxy *proxy = NULL;

    vk_cli_call_init(&call, "image pull", name);
    const char *host =
        strchr(name, '/') ? cc_arena_strndup(&call.arena, name, strcspn(name, "/")) : CC_DOCKER_HUB_INDEX;
    int rc = vk_image_proxy_start(host, tar, &proxy, err);

    if (rc == 0)
        rc = vk_arguments_image_pull(&call.arguments, name, false, err);
    if (rc == 0)
        rc = pull_through(ctx, &call, proxy, err);
    vk_image_proxy_free(proxy);
    return rc;
}
