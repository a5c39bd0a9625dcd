//! `cluster-monitor`: exports the state of the cluster as a web page and as Prometheus metrics, and
//! sends events to programs and webhooks.
//!
//! The monitor shows the view of the daemon on this node. It needs no permissions and changes
//! nothing, so the cluster does not depend on it. While the daemon is down, the monitor keeps
//! running and reports that. Operators can log in and run actions if root has enabled that. A
//! second process runs them as root.
//!
//! | module | purpose |
//! |---|---|
//! | [`watcher`] | connections to the daemon, `fenced` and `rgmanager` |
//! | `state` | latest state of the cluster, and recent events |
//! | `fence_events` | events of the fence domain |
//! | `service_events` | events of services |
//! | `judgement` | problems of the cluster, for the page and for other monitors |
//! | [`clusters`] | the health of other clusters, from their monitors |
//! | [`metric_table`] | names, types and descriptions of all metrics |
//! | `metrics` | the text that Prometheus scrapes |
//! | `page` | the status page |
//! | [`http_server`] | HTTP server for both |
//! | `action` | the actions of operators, and when each of them makes sense |
//! | [`action_service`] | the process that runs actions as root |
//! | `operators` | sessions, and the limit for wrong passwords |
//! | [`password`] | the hashed password |
//! | [`hooks`] | programs and webhooks that receive events |
//! | [`alerts`] | the process that sends events to the receivers in `cluster.conf` |

mod action;
pub mod action_service;
pub mod alerts;
pub mod clusters;
mod event;
mod fence_events;
#[doc(hidden)]
pub mod fuzz;
pub mod hooks;
pub mod http_server;
mod judgement;
pub mod metric_table;
mod metrics;
mod operators;
pub mod options;
mod page;
pub mod password;
mod problem_events;
mod service_events;
mod state;
mod summary;
pub mod watcher;
mod webhook;
