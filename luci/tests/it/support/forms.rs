//! Reads the links and forms of a page, and submits a form as a browser would.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use axum::http::StatusCode;

use crate::support::console::{Answer, Browser};

pub(crate) type Field = (String, String);

#[derive(Debug, Clone, Default)]
pub(crate) struct Form {
    pub(crate) action: String,
    /// What a browser sends, without a button.
    pub(crate) fields: Vec<Field>,
    /// The names of the fields that take any text.
    pub(crate) texts: Vec<String>,
    /// A button without a name sends nothing.
    pub(crate) buttons: Vec<Option<Field>>,
}

fn unescape(text: &str) -> String {
    let entities = [("&#60;", "<"), ("&#62;", ">"), ("&#34;", "\""), ("&#39;", "'"), ("&#38;", "&"), ("&amp;", "&")];
    entities.iter().fold(text.to_owned(), |text, (entity, letter)| text.replace(entity, letter))
}

/// Each tag with its attributes and the text that follows it. Templates put all values in double quotes.
fn tags(html: &str) -> impl Iterator<Item = (&str, BTreeMap<&str, String>, &str)> {
    html.split('<').filter_map(|part| part.split_once('>')).map(|(tag, text)| {
        let (name, rest) = tag.split_once(char::is_whitespace).unwrap_or((tag, ""));
        let mut attributes = BTreeMap::new();
        let mut pieces = rest.split('"');
        while let Some(names) = pieces.next() {
            for name in names.split_whitespace() {
                let value = if name.ends_with('=') { pieces.next().unwrap_or_default() } else { "" };
                attributes.insert(name.trim_end_matches('='), unescape(value));
            }
        }
        (name, attributes, text)
    })
}

/// The forms that change something.
pub(crate) fn forms(page: &Answer) -> Vec<Form> {
    let mut all = Vec::new();
    let mut form = Form::default();
    for (tag, attributes, text) in tags(&page.body) {
        let of = |name: &str| attributes.get(name).cloned().unwrap_or_default();
        let is_sent = attributes.contains_key("name") && !attributes.contains_key("disabled");
        match (tag, of("type").as_str()) {
            ("form", _) => form = Form { action: of("action").split('#').next().unwrap().into(), ..Form::default() },
            ("/form", _) => all.extend(form.get("csrf").is_some().then(|| form.clone())),
            ("button", "" | "submit") => form.buttons.push(is_sent.then(|| (of("name"), of("value")))),
            ("input", "checkbox" | "radio") if is_sent && attributes.contains_key("checked") => {
                form.fields.push((of("name"), attributes.get("value").cloned().unwrap_or("on".into())));
            }
            ("input", kind @ ("" | "text" | "number" | "hidden" | "password")) if is_sent => {
                form.texts.extend((!matches!(kind, "hidden" | "password")).then(|| of("name")));
                form.fields.push((of("name"), of("value")));
            }
            ("textarea", _) => form.fields.push((of("name"), unescape(text))),
            ("select", _) => form.fields.push((of("name"), UNSELECTED.into())),
            ("option", _) => {
                let select = form.fields.last_mut();
                if let Some((_, value)) =
                    select.filter(|(_, it)| it == UNSELECTED || attributes.contains_key("selected"))
                {
                    *value = of("value");
                }
            }
            ("/select", _) => form.fields.retain(|(_, value)| value != UNSELECTED),
            _ => {}
        }
    }
    all
}

const UNSELECTED: &str = "\0";

impl Form {
    /// The form of a page that has this field.
    pub(crate) fn with(page: &Answer, field: &str) -> Self {
        let found = forms(page).into_iter().find(|form| form.get(field).is_some());
        found.unwrap_or_else(|| panic!("no form has {field}: {}", page.text()))
    }

    /// The form of a page whose address ends like this.
    pub(crate) fn to(page: &Answer, end: &str) -> Self {
        let found = forms(page).into_iter().find(|form| form.action.ends_with(end));
        found.unwrap_or_else(|| panic!("no form goes to {end}: {}", page.text()))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.fields.iter().find(|(own, _)| own == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn set(mut self, name: &str, value: &str) -> Self {
        self.fields.retain(|(own, _)| own != name);
        self.fields.push((name.into(), value.into()));
        self
    }

    pub(crate) async fn send(&self, browser: &mut Browser) -> Answer {
        let fields = Vec::from_iter(self.fields.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        browser.post(&self.action, &fields).await
    }

    pub(crate) async fn press(&self, button: Option<&Field>, browser: &mut Browser) -> Answer {
        Self { fields: self.fields.iter().chain(button).cloned().collect(), ..self.clone() }.send(browser).await
    }
}

/// The route of an address, with the names in its query.
fn kind_of(address: &str) -> Option<String> {
    let (path, query) = address.split_once('?').unwrap_or((address, ""));
    let fits = |route: &&str| {
        route.split('/').count() == path.split('/').count()
            && route.split('/').zip(path.split('/')).all(|(wanted, part)| wanted == part || wanted.starts_with('{'))
    };
    let route = luci::http::routes().into_iter().map(|route| route.path).find(fits)?;
    let last = if route.ends_with("{order}") { path.rsplit('/').next()? } else { "" };
    let names = query.split('&').filter_map(|pair| pair.split('=').next());
    Some(format!("{route} {last} {}", Vec::from_iter(names).join(",")))
}

/// Every kind of form on the pages that links lead to, so that a new form is found without being listed.
pub(crate) async fn crawl(browser: &mut Browser) -> Vec<Form> {
    const WITHOUT_FORMS: [&str; 7] = ["/manual", "/static", "/api", "/file", "/logs", "/why", "/events"];
    let mut waiting = VecDeque::from(["/clusters".to_owned(), "/clusters/alpha/services/service:web".to_owned()]);
    let mut visited = BTreeSet::new();
    let mut found = BTreeMap::new();
    while let Some(address) = waiting.pop_front() {
        if WITHOUT_FORMS.iter().any(|part| address.contains(part))
            || !kind_of(&address).is_some_and(|it| visited.insert(it))
        {
            continue;
        }
        let page = browser.get(&address).await;
        if page.status != StatusCode::OK {
            continue;
        }
        let links = tags(&page.body).filter_map(|(_, mut attributes, _)| attributes.remove("href"));
        waiting
            .extend(links.filter(|link| link.starts_with('/')).map(|link| link.split('#').next().unwrap().to_owned()));
        for form in forms(&page) {
            let names = BTreeSet::from_iter(form.fields.iter().map(|(name, _)| name.clone()));
            found.entry((kind_of(&form.action), names)).or_insert(form);
        }
    }
    found.into_values().collect()
}
