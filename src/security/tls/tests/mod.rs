//! Servers and clients connected with each other, with CAs and certificates made for each test.

mod ca;
mod changed_files;
mod clients;
mod connecting;
mod files;
mod handshakes;
mod pair;
mod sessions;
mod subjects;
