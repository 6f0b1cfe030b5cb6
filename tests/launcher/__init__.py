"""Starts clusters of real processes for tests/faults, tests/twin and tests/bench."""
