//! Procedures: work with several steps that changes nodes. Each is written once, in one module, with its review, its
//! claim, its steps and their texts. It runs against [`Cluster`] and [`Task`]: luci implements them with its database,
//! `ccs` with a file and the terminal, and the tests with a fake.
//!
//! This crate is pure: it uses no files, sockets, clocks or randomness of its own.
// SPDX-License-Identifier: MIT OR Apache-2.0

#[macro_use]
mod macros;

pub mod applications;
pub mod clusters;
pub mod databases;
pub mod drills;
pub mod fence_tests;
pub mod folders;
pub mod runner;
mod saved;
pub mod secrets;
mod steps;
pub mod take_over;
pub mod templates;

pub mod service_files;
pub mod storage;

pub use runner::cluster::{BoxFuture, Cluster, Event, View, check_edits};
pub use runner::failure::{Failure, Result, UnknownName};
pub use runner::preview::preview;
pub use runner::procedure::{AnyProcedure, Pause, Stage};
pub use runner::stages::{RunOutcome, admit, cancel, run};
pub use runner::task::{EditConf, NoteKey, Registration, RequestState, StepRecord, StepState, Task, TaskControl};
pub use saved::{SavedTask, StepResult};

plans! {
    CreateCluster(clusters::join::CreateCluster) is CreateCluster,
    ImportCluster(clusters::join::ImportCluster) is ImportCluster,
    AddNode(clusters::join::AddNode) is AddNode,
    PairNode(clusters::join::PairNode) is PairNode,
    DeleteNode(clusters::leave::DeleteNode) is DeleteNode,
    DestroyCluster(clusters::leave::DestroyCluster) is DestroyCluster,
    FenceTest(fence_tests::FenceTest) is ProveFencing,
    Storage(storage::Storage) is Storage,
    Maintenance(clusters::maintenance::Maintenance) is Maintenance,
    Template(templates::Creation) is CreateService,
    Database(databases::add::AddDatabase) is CreateService,
    Application(applications::adopt::AddApplication) is CreateService,
    UpdateApplication(applications::update::UpdateApplication) is UpdateApplication,
    MoveVolumes(applications::move_volumes::MoveVolumes) is UpdateApplication,
    RemoveApplication(applications::remove::RemoveApplication) is RemoveApplication,
    AddFolder(folders::add::AddFolder) is Folder,
    GrowFolder(folders::grow::GrowFolder) is Folder,
    RemoveFolder(folders::remove::RemoveFolder) is Folder,
    SyncFiles(service_files::SyncFiles) is SyncFiles,
    Copy(databases::add_copy::AddCopy) is AddCopy,
    RollingRestart(databases::rolling_restart::RollingRestart) is RollingRestart,
    Backup(databases::backups::BackUp) is Backup,
    Restore(databases::restore::Restore) is Restore,
    Rehearsal(drills::rehearsal::Rehearsal) is Rehearse,
    Drill(drills::Drill) is Drill,
    NetworkWork(clusters::network_work::NetworkWork) is NetworkWork,
    Witness(clusters::witness::Witness) is Witness,
    TakeOver(take_over::pacemaker::TakeOver) is TakeOver,
    HandBack(take_over::hand_back::HandBack) is HandBack,
    Keepalived(take_over::keepalived::TakeOverKeepalived) is TakeOver,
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
