"""Runs the tiers of tests, and has the helpers that tests in several directories use."""
