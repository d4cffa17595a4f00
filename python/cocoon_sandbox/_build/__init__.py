"""Builds: steps that run in a guest, of which a CocoonSnapshot is kept. See docs/reference/builds.md."""
