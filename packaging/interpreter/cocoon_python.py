"""Runs inside each Python kernel. Only warm_up() imports a large library."""
import contextlib
import datetime
import json
import os
import re
import sys
from collections.abc import Callable
from typing import Any

import cocoon_seeds
import cocoon_streams
from IPython import get_ipython  # type: ignore[import-not-found]
from IPython.core.formatters import BaseFormatter  # type: ignore[import-not-found]
from IPython.core.inputtransformer2 import leading_empty_lines  # type: ignore[import-not-found]
from IPython.utils._process_posix import ProcessHandler  # type: ignore[import-not-found]

VALUES_MAX = 1_000_000  # of a table, list or dictionary that is also returned as data
SHELL_POLL_SECONDS = 0.5  # for the output of `!command`. IPython's 0.05 takes 40% of an emulated guest's processor


def _plain(value: object) -> Any:
    """As strict JSON, in which NaN is null. Raises TypeError for a value without such a form."""
    def convert(item: Any) -> object:
        if type(item).__name__ in ("NAType", "NaTType"):
            return None
        if isinstance(item, (datetime.date, datetime.time)):
            return item.isoformat()
        return item.tolist() if hasattr(item, "tolist") else str(item)
    return json.loads(json.dumps(value, default=convert), parse_constant=lambda _: None)


def _is_a(value: object, module: str, name: str) -> bool:
    return isinstance(value, getattr(sys.modules.get(module), name, ()))


def _table(value: Any) -> object:
    if _is_a(value, "pandas", "DataFrame") and value.size <= VALUES_MAX:
        return {str(name): column.tolist() for name, column in value.items()}
    return None


def _chart(value: object) -> object:
    if not _is_a(value, "matplotlib.figure", "Figure"):
        return None
    from e2b_charts import chart_figure_to_dict  # type: ignore[import-not-found]
    return chart_figure_to_dict(value) or None


def _collection(value: object) -> object:
    return value if isinstance(value, (list, dict)) and len(value) <= VALUES_MAX else None


def _add_format(name: str, extract: Callable[[Any], object]) -> None:
    formatters = get_ipython().display_formatter
    earlier = formatters.formatters.get(name)

    class Formatter(BaseFormatter):
        def __call__(self, value: object) -> object:
            with contextlib.suppress(Exception):  # the value's other formats still arrive
                if (data := extract(value)) is not None:
                    return _plain(data)
            return earlier(value) if earlier else None
    formatters.formatters[name] = Formatter(parent=formatters)


def _clean_only_pasted_code() -> None:
    """IPython's removal of prompts and indentation also changes strings, so only cells that begin with either get it."""
    transforms = get_ipython().input_transformer_manager.cleanup_transforms
    originals = list(transforms)

    def clean(lines: list[str]) -> list[str]:
        first = next((line for line in lines if line.strip()[:1] not in ("", "#")), "")
        for transform in originals if re.match(r"\s|>>>|In \[\d+\]:", first) else [leading_empty_lines]:
            lines = transform(lines)
        return lines
    transforms[:] = [clean]


def set_up(cwd: str) -> None:
    get_ipython().display_formatter.formatters["text/plain"].max_seq_length = 0
    _add_format("application/vnd.cocoon.table+json", _table)
    _add_format("application/vnd.cocoon.chart+json", _chart)
    _add_format("application/json", _collection)
    _clean_only_pasted_code()
    ProcessHandler.read_timeout = SHELL_POLL_SECONDS
    get_ipython().events.register("post_execute", cocoon_streams.forward)
    type(get_ipython().exiter).__call__ = staticmethod(sys.exit)  # IPython's exit() lets the cell continue
    cocoon_seeds.watch()
    os.chdir(cwd)


def update(changed: dict[str, str], removed: list[str], reseeds: bool) -> None:
    if reseeds:
        cocoon_seeds.reseed()
    os.environ.update(changed)
    for name in removed:
        os.environ.pop(name, None)


def warm_up() -> None:
    """Formats a table and a chart once, which loads their modules and fonts."""
    import pandas  # type: ignore[import-not-found,import-untyped]
    from matplotlib import pyplot  # type: ignore[import-not-found]
    table = pandas.DataFrame({"x": [1, 2]})
    for value in (table, table.plot(title="x").figure):
        get_ipython().display_formatter.format(value)
    pyplot.close("all")
