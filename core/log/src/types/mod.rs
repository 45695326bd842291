//! Public types without logic, and the names that RocketMQ uses.

pub mod message;
pub mod names;
pub mod offset;
pub mod stats;
pub mod status;
