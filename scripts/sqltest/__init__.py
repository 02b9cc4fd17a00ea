"""Shared parts of the scripts that test a running database. They need only the standard library."""
