"""The commands of `kubectl cocoon` that are scripts of this package. kubectl finds them by their names."""
