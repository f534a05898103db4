//! Hosts with the habits of other distributions (tests/lab/README.md), from the installation to a power cut. The
//! stories use the commands of the manual and those that the product advises, and a client judges each step.

mod like_enterprise_linux;
mod like_ubuntu;
mod site;
