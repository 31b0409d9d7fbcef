//! Channels, templates and patches: turns a component's spec into the StatefulSet and Service that a runtime runs.

mod channels;
mod flags;
mod patch;
mod protected;
mod render;
mod template;
#[cfg(test)]
mod tests;

pub use channels::{Channels, ChannelsError, is_valid_channel_name, is_valid_template_version};
pub use patch::{PatchError, validate_patch_targets};
pub use render::{RenderInput, render, validate_patches};
