"""`make up` and `make down`: a lasting installation on one machine (docs/reference/local.md).

Each step checks what exists and does what is missing, so either command may be interrupted and followed by either."""
