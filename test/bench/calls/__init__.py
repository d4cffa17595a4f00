"""The parts of bench_calls.py. A group of calls is a function of a Host."""
