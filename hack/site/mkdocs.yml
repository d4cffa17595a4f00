# Zensical's settings. hack/build-site adds `nav`, from the tables of pages in README.md and docs/README.md.
site_name: Cocoon
site_description: MicroVMs as Kubernetes Pods that hibernate into an OCI registry and wake anywhere.
docs_dir: source
site_dir: html
strict: true

theme:
  font: false # the reader's own fonts, so that no page asks another host
  icon:
    logo: lucide/box
  features:
  - content.code.copy
  - navigation.footer
  - navigation.sections
  - navigation.tabs
  - search.highlight
  - toc.follow
  palette:
  - media: "(prefers-color-scheme: light)"
    scheme: default
    toggle: {icon: lucide/sun, name: Switch to dark mode}
  - media: "(prefers-color-scheme: dark)"
    scheme: slate
    toggle: {icon: lucide/moon, name: Switch to light mode}

extra_css: [assets/site.css]
extra:
  # Without this copy, the plugin `offline` loads it from another host.
  polyfills: [assets/iframe-worker/shim.js]

plugins:
- search
- offline # the site also works from a folder, without a server

# Only the syntax that GitHub has too, and GitHub's anchors.
markdown_extensions:
- tables
- toc:
    permalink: true
    slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}}
- pymdownx.highlight
- pymdownx.superfences:
    custom_fences:
    - {name: mermaid, class: mermaid, format: !!python/name:pymdownx.superfences.fence_code_format ""}
