//! Runs several real daemons on one machine, each on a virtual host. `clusterd demo` and the live
//! tests share this code.
//!
//! - [`lan`] connects hosts in network namespaces by a virtual Ethernet. [`loopback`] finds a port
//!   for daemons that share the host instead.
//! - [`home`] is the directory of one daemon, and [`conf`] generates a `cluster.conf`.
//! - [`process`] is a child process, and [`scratch`] a temporary directory.
//!
//! Nothing remains afterwards: each process, namespace and directory ends with its owner.

pub mod conf;
pub mod home;
pub mod lan;
pub mod loopback;
pub mod process;
pub mod scratch;
