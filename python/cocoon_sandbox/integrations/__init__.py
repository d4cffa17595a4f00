"""Adapters for agent frameworks. Each module needs its extra: cocoon-sandbox[mcp], [deepagents] or [inspect]."""
