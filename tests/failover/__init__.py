"""Failovers of a shared store; see run.py."""
