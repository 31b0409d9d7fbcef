//! Node ports answer on the machine, and Pods reach its servers.
