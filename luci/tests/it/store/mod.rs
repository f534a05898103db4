//! Tests of luci's own data: both databases, backups, a full disk, and the data of earlier releases.

mod backup;
mod databases;
mod disk;
mod first_start;
mod released;
mod released_tasks;
