"""Compares cairnlog with stock RocketMQ, and has the helpers that run RocketMQ."""
