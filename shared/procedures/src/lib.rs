//! Procedures: work with several steps that changes nodes. Each is written once, in one module, with its review, its
//! claim, its steps and their texts. It runs against [`Cluster`] and [`Task`]: luci implements them with its database,
//! `ccs` with a file and the terminal, and the tests with a fake.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness of its own.
// SPDX-License-Identifier: MIT OR Apache-2.0

#[macro_use]
mod macros;

pub mod claims;
mod cluster;
mod context;
pub mod entries;
mod failure;
mod guard;
mod handover;
mod managers;
mod preview;
mod procedure;
mod runner;
mod saved;
mod service;
mod task;

pub mod application;
pub mod backup;
pub mod copy;
pub mod database;
pub mod drill;
pub mod fence_test;
pub mod folder;
pub mod hand_back;
pub mod join;
pub mod keepalived;
pub mod leave;
pub mod maintenance;
pub mod network_work;
pub mod pairings;
pub mod rehearsal;
pub mod restore;
pub mod rolling_restart;
pub mod service_files;
pub mod storage;
pub mod take_over;
pub mod template;
pub mod witness;

pub use cluster::{BoxFuture, Cluster, Event, View, check_edits};
pub use failure::{Failure, Result, UnknownName};
pub use preview::preview;
pub use procedure::{AnyProcedure, Pause, Stage};
pub use runner::{RunOutcome, admit, cancel, run};
pub use saved::{SavedTask, StepResult};
pub use task::{EditConf, NoteKey, Registration, RequestState, StepRecord, StepState, Task, TaskControl};

plans! {
    CreateCluster(join::CreateCluster) is CreateCluster,
    ImportCluster(join::ImportCluster) is ImportCluster,
    AddNode(join::AddNode) is AddNode,
    PairNode(join::PairNode) is PairNode,
    DeleteNode(leave::DeleteNode) is DeleteNode,
    DestroyCluster(leave::DestroyCluster) is DestroyCluster,
    FenceTest(fence_test::FenceTest) is ProveFencing,
    Storage(storage::Storage) is Storage,
    Maintenance(maintenance::Maintenance) is Maintenance,
    Template(template::Creation) is CreateService,
    Database(database::AddDatabase) is CreateService,
    Application(application::adopt::AddApplication) is CreateService,
    UpdateApplication(application::update::UpdateApplication) is UpdateApplication,
    MoveVolumes(application::move_volumes::MoveVolumes) is UpdateApplication,
    RemoveApplication(application::remove::RemoveApplication) is RemoveApplication,
    AddFolder(folder::add::AddFolder) is Folder,
    GrowFolder(folder::grow::GrowFolder) is Folder,
    RemoveFolder(folder::remove::RemoveFolder) is Folder,
    SyncFiles(service_files::SyncFiles) is SyncFiles,
    Copy(copy::AddCopy) is AddCopy,
    RollingRestart(rolling_restart::RollingRestart) is RollingRestart,
    Backup(backup::BackUp) is Backup,
    Restore(restore::Restore) is Restore,
    Rehearsal(rehearsal::Rehearsal) is Rehearse,
    Drill(drill::Drill) is Drill,
    NetworkWork(network_work::NetworkWork) is NetworkWork,
    Witness(witness::Witness) is Witness,
    TakeOver(take_over::TakeOver) is TakeOver,
    HandBack(hand_back::HandBack) is HandBack,
    Keepalived(keepalived::TakeOverKeepalived) is TakeOver,
}

named! {
    /// The type of a task.
    pub enum TaskKind {
        CreateCluster = "create-cluster",
        ImportCluster = "import-cluster",
        AddNode = "add-node",
        PairNode = "pair-node",
        DeleteNode = "delete-node",
        DestroyCluster = "destroy-cluster",
        ProveFencing = "prove-fencing",
        Storage = "storage",
        Maintenance = "maintenance",
        CreateService = "create-service",
        UpdateApplication = "update-application",
        RemoveApplication = "remove-application",
        Folder = "folder",
        SyncFiles = "sync-files",
        AddCopy = "add-copy",
        RollingRestart = "rolling-restart",
        Backup = "backup",
        Restore = "restore",
        Rehearse = "rehearse",
        Drill = "drill",
        NetworkWork = "network-work",
        Witness = "witness",
        TakeOver = "take-over",
        HandBack = "hand-back",
    }
}
