//! The steps that adopt, update and hand back an application on this node.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};
use machine::atomic_files;
use management::setup::applications::project::Project;
use management::setup::applications::{ApplicationStep, ApplicationStepResult, Tags};
use model::conf::services;
use model::conf::services::compose::{Application, read_images, short_id};
use model::conf::types::Conf;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use node::applications::{compose, docker};

use super::{checked, refused, transfer};
use crate::app::App;
use crate::applications::agent::docker_compose::{self, COPY_WAIT, HOOK_WAIT, QUERY_WAIT};
use crate::applications::agent::last_start::ProjectRecord;
use crate::applications::agent::{hand_back, images, store, trial, volumes};
use crate::http::problem::ApiError;
use crate::storage::tree_copy::Pass;

pub(super) async fn perform(app: &App, step: ApplicationStep) -> Result<ApplicationStepResult, ApiError> {
    docker_compose::start_docker(QUERY_WAIT).await.map_err(refused)?;
    let conf = super::conf(app).await?;
    let unadopted = |application: &Application| {
        let mut all = conf.iter().flat_map(|conf| &conf.services).flat_map(Application::all_of);
        match all.any(|other| other.project == application.project)
            || compose::ComposeRecord::read(application).is_some()
        {
            true => Err(ApiError::refused(sentence!(
                "{what} {name} already exists",
                what = "application",
                name = application.project
            ))),
            false => checked(application),
        }
    };
    let ready = |()| sentence!("the data is ready");
    let text = match step {
        ApplicationStep::Renew { application, pulls } => {
            return renew(checked(&application)?, pulls).await.map_err(refused);
        }
        ApplicationStep::Pin { application, mark } => pin(app, &checked(&application)?, mark).await,
        ApplicationStep::Fetch { application, from, tags, mark } => {
            let application = checked(&application)?;
            require_mark(&application, mark)?;
            fetch(app, (&application, conf.as_ref()), &from, &tags).await
        }
        ApplicationStep::Prefill { application } => prefill(&unadopted(&application)?).await,
        ApplicationStep::Stop { application } => Box::pin(stop(app, &unadopted(&application)?)).await,
        ApplicationStep::Resume { application } => Box::pin(resume(app, &unadopted(&application)?)).await,
        ApplicationStep::MarkStore { application, mark } => mark_store(&checked(&application)?, &mark).map(ready),
        ApplicationStep::CheckStore { application, mark } => {
            Ok(require_store_mark(&checked(&application)?, &mark).map(ready)?)
        }
        ApplicationStep::PrepareStore { application } => {
            Box::pin(store::prepare(&checked(&application)?)).await.map(ready)
        }
        ApplicationStep::PrepareReturn { application, addresses } => {
            require_store(conf.as_ref(), &application)?;
            Box::pin(hand_back::prepare(&checked(&application)?, &addresses))
                .await
                .map(|()| sentence!("volumes copied"))
        }
        ApplicationStep::CopyOut { application, to, is_last } => {
            let copy = checked(&Application { directory: to, ..application.clone() })?;
            let copied = if is_last {
                hand_back::await_stop(&copy).await.map_err(refused)?;
                Box::pin(hand_back::move_out(&unadopted(&application)?, &copy)).await
            } else {
                Box::pin(hand_back::prepare_move(&checked(&application)?, &copy)).await
            };
            copied.map(|()| sentence!("volumes copied"))
        }
        ApplicationStep::Return { application } => {
            hand_back::await_stop(&checked(&application)?).await.map_err(refused)?;
            let name = &application.project;
            let path = format!("{}/{}", application.data_folder(), hand_back::HANDED_BACK);
            Box::pin(hand_back::hand_back(&unadopted(&application)?)).await.map(|()| match Path::new(&path).exists() {
                true => {
                    sentence!(
                        "{name} now runs directly under Docker Compose; a spare copy of its volumes is in {path}",
                        name,
                        path
                    )
                }
                false => sentence!("{name} now runs directly under Docker Compose", name),
            })
        }
        ApplicationStep::Release { application } => release(&unadopted(&application)?).await,
    };
    Ok(ApplicationStepResult { text: text.map_err(refused)?.into(), ..ApplicationStepResult::default() })
}

/// With a store, the mark does not stay in the directory.
fn mark_file(application: &Application) -> PathBuf {
    let name = if application.store_path().is_some() { ".cluster-mark" } else { ".cluster/mark" };
    Path::new(&application.directory).join(name)
}

fn has_mark(file: &Path, mark: &str) -> bool {
    // NFS caches the absence of a name until its directory is opened.
    Vec::from_iter(file.ancestors().skip(1)).into_iter().rev().for_each(|it| drop(std::fs::read_dir(it)));
    std::fs::read_to_string(file).is_ok_and(|found| found == mark)
}

fn require_mark(application: &Application, mark: Option<String>) -> Result<(), ApiError> {
    let Some(mark) = mark else { return Ok(()) };
    if has_mark(&mark_file(application), &mark) {
        return require_store_mark(application, &mark);
    }
    let directory = &application.directory;
    Err(ApiError::refused(sentence!(
        "{directory} is not shared by all nodes; mount the same shared folder there on every node, or let the \
             cluster replicate the folder",
        directory
    )))
}

fn require_store_mark(application: &Application, mark: &str) -> Result<(), ApiError> {
    match application.store_path().zip(store::mark_file(application)) {
        Some((store, file)) if !has_mark(&file, mark) => Err(ApiError::refused(sentence!(
            "{store} is not shared by all nodes; use store=PATH to choose a folder for the Docker volumes \
                 that is mounted on every node",
            store
        ))),
        _ => Ok(()),
    }
}

fn mark_store(application: &Application, mark: &str) -> Result<()> {
    let Some((store, file)) = application.store_path().zip(store::mark_file(application)) else { return Ok(()) };
    atomic_files::create_folder(Path::new(store), 0o700)?;
    Ok(atomic_files::write_atomic(&file, mark.as_bytes(), 0o600)?)
}

/// A task that an earlier release has stored leaves the store out, and would hand back no volumes.
fn require_store(conf: Option<&Conf>, application: &Application) -> Result<(), ApiError> {
    let mut all = conf.iter().flat_map(|conf| &conf.services).flat_map(Application::all_of);
    if all.any(|it| it.project == application.project && it.store_path() != application.store_path()) {
        let name = &application.project;
        return Err(ApiError::refused(sentence!(
            "this version of luci or ccs does not support the store setting, with which {name} keeps its \
                 Docker volumes in a separate folder; upgrade luci or ccs first",
            name
        )));
    }
    Ok(())
}

async fn pin(app: &App, application: &Application, mark: Option<String>) -> Result<Sentence> {
    images::pin(application).await?;
    atomic_files::remove(&stopped_note(app, application))?;
    if let Some(mark) = mark {
        volumes::create_parents(application)?;
        mark_store(application, &mark)?;
        atomic_files::write_atomic(&mark_file(application), mark.as_bytes(), 0o600)?;
    }
    Ok(recorded(application))
}

fn recorded(application: &Application) -> Sentence {
    sentence!("images: {images}", images = services::compose::write_images(&application.images))
}

async fn renew(mut application: Application, pulls: bool) -> Result<ApplicationStepResult> {
    let docker_compose::ResolvedProject { config, project, .. } = docker_compose::resolve(&application, &[]).await?;
    trial::try_generated(&application, &config).await?;
    let tags: Tags = project.images();
    if pulls {
        let services = Vec::from_iter(project.parts.iter().map(|part| part.name.as_str()));
        let pull = [&["pull", "--quiet", "--ignore-buildable"][..], &services].concat();
        docker_compose::on_files(&application, &pull, COPY_WAIT).await?;
        if services.iter().any(|name| config["services"][name].get("build").is_some()) {
            docker_compose::on_files(
                &application,
                &[&["build", "--quiet", "--pull"][..], &services].concat(),
                COPY_WAIT,
            )
            .await?;
        }
        for (_, image) in
            Vec::from_iter(tags.iter().filter(|(_, it)| project.parts.iter().all(|own| own.image != **it)))
        {
            // It may have been built here. A missing one is reported below.
            drop(docker_compose::run("docker", &["pull", "--quiet", "--", image], COPY_WAIT).await);
        }
    }
    application.images.clear();
    for (part, name) in &tags {
        let image = docker::image(name).await?.with_context(|| format!("this node does not have the image {name}"))?;
        application.images.insert(part.clone(), short_id(&image.id));
    }
    images::pin(&application).await?;
    Ok(ApplicationStepResult { text: recorded(&application).into(), images: application.images, tags })
}

/// The tags of the present and the former images of all applications.
fn tags_in_use(conf: Option<&Conf>) -> Vec<String> {
    let resources = conf.into_iter().flat_map(|conf| &conf.services).flat_map(services::start_order::start_order);
    let tags = resources.filter_map(|resource| {
        let present = Application::of(resource)?;
        let images = resource.attributes.get("former_images").and_then(|text| read_images(text)).unwrap_or_default();
        Some([present.tags(), Application { images, ..present }.tags()].concat())
    });
    tags.flatten().collect()
}

async fn fetch(
    app: &App,
    (application, conf): (&Application, Option<&Conf>),
    from: &[NodeName],
    tags: &Tags,
) -> Result<Sentence> {
    let has_copied = transfer::complete(app, application, from).await?;
    // So that `docker compose up` by hand finds the same images on every node.
    for (part, id) in &application.images {
        let tag = application.tag(part, id);
        if let Some(name) = tags.get(part).filter(|name| images::is_tag(name)) {
            docker::tag(&tag, name).await?;
        }
    }
    if !compose::has_other_images(application) {
        images::unpin_others(application, &[application.tags(), tags_in_use(conf)].concat()).await?;
    }
    Ok(if has_copied { sentence!("images copied") } else { sentence!("the node has all container images") })
}

/// With the volumes of the pinned images.
async fn project(application: &Application) -> Result<Project> {
    let mut project = docker_compose::resolve(application, &[]).await?.project;
    for part in &mut project.parts {
        let id = application.images.get(&part.name).context("the Compose file has changed since the preview")?;
        part.image_volumes =
            docker::image(&application.tag(&part.name, id)).await?.map(|it| it.volumes).unwrap_or_default();
    }
    Ok(project)
}

async fn require_stopped(application: &Application) -> Result<()> {
    match docker_compose::running(application).await?.first() {
        Some((container, _)) => bail!("the container {} is still running", container.name()),
        None => Ok(()),
    }
}

async fn copy_volumes(application: &Application, project: &Project, pass: Pass) -> Result<()> {
    let containers = docker_compose::containers(application).await?;
    for volume in &project.kept() {
        if let Some((_, source)) = volumes::in_docker(volume, &containers).await? {
            volumes::copy(application, volume, &source, pass).await?;
        }
    }
    Ok(())
}

async fn prefill(application: &Application) -> Result<Sentence> {
    atomic_files::remove(&mark_file(application))?;
    // The first copy to a replicated folder must find the store.
    volumes::create_parents(application)?;
    copy_volumes(application, &project(application).await?, Pass::First).await.map(|()| sentence!("volumes copied"))
}

/// Lists the containers that the adoption has stopped. `docker compose start` would also run jobs that had ended.
fn stopped_note(app: &App, application: &Application) -> PathBuf {
    app.options.state_dir.join(format!("stopped-{}", application.project))
}

fn stopped_ids(app: &App, application: &Application) -> Result<Vec<String>> {
    let bytes = atomic_files::read(&stopped_note(app, application))?.unwrap_or_default();
    Ok(String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect())
}

async fn stop(app: &App, application: &Application) -> Result<Sentence> {
    let project = project(application).await?;
    let running = docker_compose::running(application).await?;
    let is_job = |it: &docker::Container| compose::is_one_off(it) || project.part(it.label(compose::SERVICE)).is_none();
    if let Some((job, _)) = running.iter().find(|(it, _)| is_job(it)) {
        bail!("the container {} is at work; try again when it has ended", job.name());
    }
    // The first start may be on another node.
    let mut memory = ProjectRecord::reviewed();
    memory.provide_networks(&project.external_networks).await?;
    memory.write(application);
    images::forget(application)?;
    let ids = [stopped_ids(app, application)?, Vec::from_iter(running.into_iter().map(|(it, _)| it.id))].concat();
    atomic_files::write_atomic(&stopped_note(app, application), ids.join("\n").as_bytes(), 0o600)?;
    if let Some(wait) = docker_compose::stop_time(application).await? {
        docker_compose::on_files(application, &["stop"], wait + HOOK_WAIT).await?;
    }
    require_stopped(application).await?;
    copy_volumes(application, &project, Pass::Last).await?;
    volumes::write_newer(application, [].into())?;
    require_stopped(application).await.map(|()| sentence!("containers stopped"))
}

async fn resume(app: &App, application: &Application) -> Result<Sentence> {
    let ids = stopped_ids(app, application)?;
    let present = docker_compose::containers(application).await?;
    if ids.iter().all(|id| present.iter().any(|it| it.id == *id)) {
        // A container that shares the network of a younger one starts in the second round.
        let mut refused = Vec::new();
        for id in &ids {
            refused.extend(docker::start(id).await.is_err().then_some(id));
        }
        for id in refused {
            docker::start(id).await?;
        }
    } else {
        hand_back::recreate(application).await?;
    }
    atomic_files::remove(&stopped_note(app, application))?;
    Ok(sentence!("containers started"))
}

async fn release(application: &Application) -> Result<Sentence> {
    let kept = project(application).await?.kept();
    require_stopped(application).await?;
    docker_compose::remove_containers(application).await?;
    for volume in &kept {
        volumes::replace(application, volume).await?;
    }
    Ok(sentence!("containers removed"))
}
