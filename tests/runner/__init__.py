"""The program behind `tests/run`. Start reading at `__main__.py`."""
