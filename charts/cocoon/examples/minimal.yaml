# The minimum: a registry that needs no credentials.
registry: {url: registry.example:5000/snapshots}
