//! The kinds of service that *Create* offers, one tile each.

use backend::app::services::templates::ServiceTemplate;
use management::setup::databases::{OFFERS, Offer};

/// A kind of service. A server that can be replicated has one way for each place of its data.
#[derive(Debug)]
pub struct KindTile {
    pub title: &'static str,
    pub line: &'static str,
    /// The ID of its template.
    pub template: Option<&'static str>,
    /// The name of its type of replicated database.
    pub replicated: Option<&'static str>,
}

fn line(template: ServiceTemplate) -> &'static str {
    match template {
        ServiceTemplate::Apache | ServiceTemplate::Nginx => "Web pages or a proxy behind one address",
        ServiceTemplate::Postgresql | ServiceTemplate::Mariadb | ServiceTemplate::Redis => "",
        ServiceTemplate::Nfs => "Shared files for Linux and Unix clients",
        ServiceTemplate::Samba => "Shared folders for Windows and macOS clients",
        ServiceTemplate::Systemd => "Any program that systemd starts, on one node at a time",
        ServiceTemplate::Script => "A program with start, stop and status commands",
        ServiceTemplate::Vm => "A libvirt guest that can migrate while it runs",
    }
}

/// The databases, and all other kinds.
pub fn tiles() -> [Vec<KindTile>; 2] {
    let template_of = |offer: &Offer| ServiceTemplate::ALL.iter().find(|it| it.server() == Some(offer.server));
    let databases = OFFERS.iter().map(|offer| KindTile {
        title: offer.kind.title(),
        line: "",
        template: template_of(offer).map(|template| template.id()),
        replicated: Some(offer.kind.name()),
    });
    let others = ServiceTemplate::ALL.iter().filter(|it| OFFERS.iter().all(|offer| Some(offer.server) != it.server()));
    let tile = |it: &ServiceTemplate| KindTile {
        title: it.title(),
        line: line(*it),
        template: Some(it.id()),
        replicated: None,
    };
    [databases.collect(), others.map(tile).collect()]
}
