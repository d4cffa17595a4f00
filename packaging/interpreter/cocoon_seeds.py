"""Runs inside each Python kernel, and knows which global generators a cell has seeded."""
import collections
import functools
import importlib.abc
import importlib.machinery
import pickle
import random
import sys
from collections.abc import Callable, Sequence
from types import ModuleType
from typing import Any

STATES_KEPT = 64


class _Generator:
    """Wraps the functions of a module. Libraries save the state, seed, and restore it, which leaves it unseeded."""

    def __init__(self, module: ModuleType, getter: str, setter: str) -> None:
        self._is_seeded, self._seed = False, module.seed
        self._unseeded: collections.deque[int] = collections.deque(maxlen=STATES_KEPT)  # hashes of saved states
        for name, note in (("seed", self._note_seed), (getter, self._note_saved), (setter, self._note_restored)):
            self._wrap(module, name, note)

    @staticmethod
    def _wrap(module: ModuleType, name: str, note: Callable[[Any, Any], None]) -> None:
        original = getattr(module, name)

        @functools.wraps(original)
        def wrapper(*arguments: Any, **named: Any) -> Any:
            result = original(*arguments, **named)
            note(next(iter([*arguments, *(value for key, value in named.items() if key != "version")]), None), result)
            return result
        wrapper.__module__, wrapper.__qualname__ = module.__name__, name  # by which pickle finds it
        setattr(module, name, wrapper)

    def _note_seed(self, seed: Any, _: Any) -> None:
        self._is_seeded = seed is not None

    def _note_saved(self, _: Any, state: Any) -> None:
        if not self._is_seeded:
            self._unseeded.append(hash(pickle.dumps(state)))

    def _note_restored(self, state: Any, _: Any) -> None:
        self._is_seeded = hash(pickle.dumps(state)) not in self._unseeded

    def reseed(self) -> None:
        if not self._is_seeded:
            self._seed()


_generators: list[_Generator] = []


class _NumpyLoader(importlib.machinery.SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _generators.append(_Generator(module, "get_state", "set_state"))


class _NumpyFinder(importlib.abc.MetaPathFinder):
    """One cell may both import NumPy and seed it."""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> importlib.machinery.ModuleSpec | None:
        if name != "numpy.random" or not (spec := importlib.machinery.PathFinder.find_spec(name, path)) or not spec.origin:
            return None
        spec.loader = _NumpyLoader(name, spec.origin)
        return spec


def watch() -> None:
    """Call it once, before the first cell."""
    _generators.append(_Generator(random, "getstate", "setstate"))
    if module := sys.modules.get("numpy.random"):
        _generators.append(_Generator(module, "get_state", "set_state"))
    sys.meta_path.insert(0, _NumpyFinder())


def reseed() -> None:
    for generator in _generators:
        generator.reseed()
