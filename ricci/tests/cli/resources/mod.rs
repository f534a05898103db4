//! Tests of the scripts and helper commands that resources use.

mod copy_files;
mod drbd_agent;
mod file_system_check;
mod folder_data;
mod load_balancer;
