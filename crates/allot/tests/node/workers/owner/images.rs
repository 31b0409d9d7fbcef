//! Each cluster runs the image that was loaded for it.
