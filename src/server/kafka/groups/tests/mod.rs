//! Random schedules for groups with both protocols, and the properties of the assignors.

mod assignors;
mod client;
mod schedules;
mod world;
