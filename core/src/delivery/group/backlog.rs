//! Counts the jobs of a group.
