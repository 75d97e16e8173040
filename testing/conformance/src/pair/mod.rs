//! The cases of the role `pair`, which start processes of another build of this program.

mod cluster;
mod handover;
mod logins;
mod process;

use std::path::PathBuf;

pub(crate) use cluster::run_node;
use cluster::{cluster_calls, cluster_join, cluster_leave, cluster_probes, cluster_resync, cluster_tags};
use handover::handover;

use crate::case::{Case, cases};
pub(crate) use handover::run_handover_server;
pub(crate) use logins::run_login_server;

const CASES: &[Case<PathBuf>] =
    cases![cluster_join, cluster_probes, cluster_tags, cluster_resync, cluster_calls, cluster_leave, handover];

pub(crate) fn all() -> Vec<Case<PathBuf>> {
    [CASES, logins::CASES].concat()
}
