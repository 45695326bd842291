"""A job queue whose producers and workers are killed; see run.py."""
