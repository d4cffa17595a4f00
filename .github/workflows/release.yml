# A tag publishes a release: the images and the chart go to this repository's registry, and all files to its page of releases.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}

env:
  # The scripts turn it into lower case.
  PUBLISH_TO: ghcr.io/${{ github.repository }}

jobs:
  # It runs compilers and downloaded packages, so it has no right to publish.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: python:3.15-trixie # its Python uses Debian's libraries, whose licences and sources are recorded
      options: --privileged # buildah needs namespaces and mounts
    env:
      # The runner's user owns the checkout, and the steps run as root.
      GIT_CONFIG_COUNT: 1
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
      DEBIAN_FRONTEND: noninteractive
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: hack/release --check "$GITHUB_REF_NAME"
      # The images get this system's libraries, and Debian serves only the sources of current versions.
      - run: apt-get -q update && apt-get -qy upgrade
      - name: Install GCC 16
        run: .github/install-gcc
      # Without the cocoon CLI and Cloud Hypervisor, whose licence texts the image lacks.
      - run: make release
      - run: hack/release-sources
      - uses: actions/upload-artifact@v6
        with:
          name: dist
          path: build/dist
          compression-level: 0
          retention-days: 7

  publish:
    needs: build
    runs-on: ubuntu-24.04 # it has skopeo and gh
    timeout-minutes: 30
    permissions:
      contents: write # for the page of releases
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: dist
          path: build/dist
      - run: printf %s "$LOGIN" | hack/publish "$PUBLISH_TO"
        env:
          LOGIN: ${{ github.actor }}:${{ github.token }}
      - run: >-
          gh release create "$GITHUB_REF_NAME" build/dist/* --repo "$GITHUB_REPOSITORY" --verify-tag
          --notes "CHANGELOG.md lists the changes. sources.tar has the sources of the Debian packages in the images and the plugin."
        env:
          GH_TOKEN: ${{ github.token }}

  # New packages may be private, and only a person can change that. Run this job again afterwards.
  public:
    needs: publish
    if: ${{ !github.event.repository.private }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: hack/publish --check "$PUBLISH_TO"
