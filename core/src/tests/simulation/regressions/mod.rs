//! Shrunk plans that have found a fault.

mod scheduling;
mod workers;
