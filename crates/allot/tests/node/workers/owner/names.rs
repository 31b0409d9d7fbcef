//! The first cluster that asks gets any host name.
