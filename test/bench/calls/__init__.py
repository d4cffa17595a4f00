"""The parts of bench_calls.py. Each module but host, stopwatch and report has groups of calls, as functions of a Host."""
