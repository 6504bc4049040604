//! Which instance a link belongs to.

use std::collections::BTreeMap;

use super::instance::InstanceRef;
use super::links::LinkId;
use crate::types::ids::GroupId;

/// What a link belongs to: one data node of a group, or a peer of any number of groups.
#[derive(Clone, Debug)]
pub(crate) enum Owner {
    Node(GroupId, InstanceRef),
    Peer(String),
}

/// The owners by their links.
pub(crate) type Owners = BTreeMap<LinkId, Owner>;
