//! Runs the machine without a server. A test chooses the facts, and every state passes through its stored form.

mod enumeration;
mod moves;
mod sleep;
mod stored;
mod world;
