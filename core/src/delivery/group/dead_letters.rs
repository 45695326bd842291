//! Finds the dead letters of a group.
