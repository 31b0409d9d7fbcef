//! Pods run the images of the local registry.
