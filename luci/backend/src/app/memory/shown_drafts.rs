//! The states of drafts that pages have shown lately. The database has only the present state of a draft, but a form
//! in another tab may be based on an earlier one.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};

use crate::app::configuration::form_base::FormBase;
use crate::ids::{ClusterId, UserId};
use crate::repo::configuration::versions::StoredConf;

const STATES_MAX: usize = 100;

type DraftOwner = (ClusterId, UserId);

#[derive(Default)]
pub(crate) struct ShownDrafts(Mutex<VecDeque<(DraftOwner, StoredConf)>>);

impl ShownDrafts {
    pub(in crate::app) fn add(&self, owner: DraftOwner, conf: &StoredConf) {
        let mut states = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        states.retain(|(of, state)| *of != owner || FormBase::of(state) != FormBase::of(conf));
        states.push_front((owner, conf.clone()));
        states.truncate(STATES_MAX);
    }

    pub(in crate::app) fn find(&self, owner: DraftOwner, base: FormBase) -> Option<StoredConf> {
        let states = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        states.iter().find(|(of, state)| *of == owner && FormBase::of(state) == base).map(|(_, state)| state.clone())
    }
}
