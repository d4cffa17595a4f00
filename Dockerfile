# Both images, from the source:
#   docker build --target cocoon-operator -t localhost/cocoon/cocoon-operator .
#   docker build --target vk-cocoon -t localhost/cocoon/vk-cocoon .
# hack/image chooses their files, licence texts and package records included. `make images` makes the same content without
# a Docker daemon.
# GCC 16 on Debian 13, whose libraries go into the images.
FROM gcc:16-trixie AS build
RUN apt-get update && apt-get upgrade -y && apt-get install -y --no-install-recommends make pkg-config git ca-certificates libev-dev \
    libcurl4-openssl-dev libjansson-dev libyaml-dev libssl-dev zlib1g-dev libzstd-dev libllhttp-dev uthash-dev \
    libmbedtls-dev libarchive-dev libmnl-dev nftables haproxy python3 mmdebstrap kmod && rm -rf /var/lib/apt/lists/*
WORKDIR /src
COPY . .
RUN git config --global --add safe.directory /src \
    && make -j"$(nproc)" VARIANT=release build/release/cocoon-operator build/release/kubectl-cocoon build/release/vk-cocoon \
    build/release/cocoon-image boot-layer \
    && hack/image --fill cocoon-operator /out/cocoon-operator && hack/image --fill vk-cocoon /out/vk-cocoon

FROM scratch AS cocoon-operator
LABEL org.opencontainers.image.title="cocoon-operator" \
      org.opencontainers.image.description="Turns CocoonSets into Pods that can hibernate" \
      org.opencontainers.image.licenses="MIT AND LGPL-2.1-or-later AND LicenseRef-bundled-packages"
COPY --from=build /out/cocoon-operator/ /
USER 65532:65532
ENTRYPOINT ["/usr/bin/cocoon-operator"]

# Root: it enters the host's namespaces.
FROM scratch AS vk-cocoon
LABEL org.opencontainers.image.title="vk-cocoon" \
      org.opencontainers.image.description="Virtual kubelet that runs Pods as cocoon microVMs" \
      org.opencontainers.image.licenses="MIT AND GPL-2.0-only AND LGPL-2.1-or-later AND LicenseRef-bundled-packages"
COPY --from=build /out/vk-cocoon/ /
ENTRYPOINT ["/usr/bin/vk-cocoon"]
