"""A server for E2B's SDKs: the program cocoon-sandbox-e2b. Its modules are not a public interface."""
