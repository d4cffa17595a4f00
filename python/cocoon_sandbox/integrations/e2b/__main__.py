"""The program, for a checkout that is not installed."""
from .cli import main

main()
