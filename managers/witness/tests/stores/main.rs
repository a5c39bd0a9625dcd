//! The program against real stores. Each store is a process of the test, on the loopback interface.
#![cfg(test)]

mod buckets;
mod contract;
mod power;
mod programs;
mod server;
