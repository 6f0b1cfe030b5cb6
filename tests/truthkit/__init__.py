"""The parts of tests/truth: the outages, their world, the servers, and the judge."""
