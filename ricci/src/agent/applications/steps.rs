//! The steps that adopt and update an application on this node.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use management::setup::applications::project::Project;
use management::setup::applications::{ApplicationDone, ApplicationStep, Tags};
use node::docker::{self, Container};
use node::{compose, files};
use shared::conf::compose::{Application, read_images, short_id};
use shared::conf::model::Conf;
use shared::ids::NodeName;
use shared::sentence;
use shared::sentence::Sentence;

use super::{checked, refused, transfer};
use crate::agent::app::App;
use crate::agent::problem::ApiError;
use crate::compose::tool::{self, COPY_WAIT, QUERY_WAIT};
use crate::compose::{images, volumes};

const STOP_WAIT: Duration = Duration::from_secs(900);

pub(super) async fn perform(app: &App, step: ApplicationStep) -> Result<ApplicationDone, ApiError> {
    tool::start_docker(QUERY_WAIT).await.map_err(refused)?;
    let conf = super::conf(app).await?;
    let unadopted = |application: &Application| {
        let mut all = conf.iter().flat_map(|conf| &conf.services).flat_map(Application::all_of);
        match all.any(|other| other.project == application.project) {
            true => Err(ApiError::refused(sentence!(
                "{what} {name} already exists",
                what = "application",
                name = application.project
            ))),
            false => checked(application),
        }
    };
    let text = match step {
        ApplicationStep::Renew { application, pulls } => {
            return renew(checked(&application)?, pulls).await.map_err(refused);
        }
        ApplicationStep::Pin { application, mark } => pin(&checked(&application)?, mark).await,
        ApplicationStep::Fetch { application, from, tags, mark } => {
            let application = checked(&application)?;
            require_mark(&application, mark)?;
            fetch(app, (&application, conf.as_ref()), &from, &tags).await
        }
        ApplicationStep::Stop { application } => stop(&unadopted(&application)?).await,
        ApplicationStep::Resume { application } => {
            let started = tool::on_containers(&unadopted(&application)?, &["start"], STOP_WAIT).await;
            started.map(|()| sentence!("containers started"))
        }
        ApplicationStep::Release { application } => release(&unadopted(&application)?).await,
    };
    Ok(ApplicationDone { text: text.map_err(refused)?.into(), ..ApplicationDone::default() })
}

fn mark_file(application: &Application) -> PathBuf {
    Path::new(&application.directory).join(".cluster/mark")
}

fn require_mark(application: &Application, mark: Option<String>) -> Result<(), ApiError> {
    if mark.is_none_or(|mark| std::fs::read_to_string(mark_file(application)).is_ok_and(|found| found == mark)) {
        return Ok(());
    }
    let directory = &application.directory;
    Err(ApiError::refused(sentence!(
        "{directory} is not the same folder on all nodes; mount it on each, or let the cluster replicate it",
        directory
    )))
}

async fn pin(application: &Application, mark: Option<String>) -> Result<Sentence> {
    images::pin(application).await?;
    if let Some(mark) = mark {
        volumes::create_parents(application)?;
        files::write_atomic(&mark_file(application), mark.as_bytes(), 0o600)?;
    }
    Ok(recorded(application))
}

fn recorded(application: &Application) -> Sentence {
    sentence!("images: {images}", images = shared::conf::compose::write_images(&application.images))
}

async fn renew(mut application: Application, pulls: bool) -> Result<ApplicationDone> {
    let tool::Resolved { config, project, .. } = tool::resolve(&application, &[]).await?;
    if pulls {
        tool::on_files(&application, &["pull", "--quiet", "--ignore-buildable"], COPY_WAIT).await?;
        if project.parts.iter().any(|part| config["services"][&part.name].get("build").is_some()) {
            tool::on_files(&application, &["build", "--quiet", "--pull"], COPY_WAIT).await?;
        }
    }
    let tags: Tags = project.parts.into_iter().map(|part| (part.name, part.image)).collect();
    application.images.clear();
    for (part, name) in &tags {
        let image = docker::image(name).await?.with_context(|| format!("this node does not have the image {name}"))?;
        application.images.insert(part.clone(), short_id(&image.id));
    }
    images::pin(&application).await?;
    Ok(ApplicationDone { text: recorded(&application).into(), images: application.images, tags })
}

/// The tags of the present and the former images of all applications.
fn tags_in_use(conf: Option<&Conf>) -> Vec<String> {
    let resources = conf.into_iter().flat_map(|conf| &conf.services).flat_map(shared::tree::start_order);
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
    let mut missing = Vec::new();
    for tag in application.tags() {
        missing.extend(docker::image(&tag).await?.is_none().then_some(tag));
    }
    if !missing.is_empty() {
        transfer::fetch(app, from, &missing).await?;
    }
    // So that `docker compose up` by hand finds the same images on every node.
    for (part, id) in &application.images {
        let tag = application.tag(part, id);
        ensure!(docker::image(&tag).await?.is_some(), "the image {tag} has not arrived");
        if let Some(name) = tags.get(part).filter(|name| !name.contains('@') && !name.starts_with("sha256:")) {
            docker::tag(&tag, name).await?;
        }
    }
    if !compose::has_other_images(application) {
        images::unpin_others(application, &[application.tags(), tags_in_use(conf)].concat()).await?;
    }
    Ok(if missing.is_empty() { sentence!("the node has all images") } else { sentence!("images copied") })
}

/// With the volumes of the pinned images.
async fn project(application: &Application) -> Result<Project> {
    let mut project = tool::resolve(application, &[]).await?.project;
    for part in &mut project.parts {
        let id = application.images.get(&part.name).context("the Compose file has changed since the review")?;
        part.image_volumes =
            docker::image(&application.tag(&part.name, id)).await?.map(|it| it.volumes).unwrap_or_default();
    }
    Ok(project)
}

async fn stopped_containers(application: &Application) -> Result<Vec<Container>> {
    let all = tool::containers(application).await?;
    ensure!(!all.iter().any(Container::runs), "a container of {} is running", application.project);
    Ok(all)
}

async fn stop(application: &Application) -> Result<Sentence> {
    let kept = project(application).await?.kept();
    if !tool::containers(application).await?.is_empty() {
        tool::on_containers(application, &["stop"], STOP_WAIT).await?;
    }
    let containers = stopped_containers(application).await?;
    for volume in &kept {
        if let Some(source) = volumes::own_folder(volume, &containers).await? {
            volumes::copy(application, volume, &source).await?;
        }
    }
    Ok(sentence!("containers stopped"))
}

async fn release(application: &Application) -> Result<Sentence> {
    let kept = project(application).await?.kept();
    stopped_containers(application).await?;
    tool::remove_containers(application, STOP_WAIT).await?;
    for volume in &kept {
        volumes::replace(application, volume).await?;
    }
    Ok(sentence!("containers removed"))
}
