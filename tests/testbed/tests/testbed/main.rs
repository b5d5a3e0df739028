//! The testbed itself: its faults, and the other daemons that it runs. These tests need root.

mod ctdbd;
mod faults;
mod keepalived;
