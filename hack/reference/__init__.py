"""The generators behind hack/generate-docs. Each module turns one kind of source into the text of its page."""
