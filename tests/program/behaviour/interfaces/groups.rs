//! The calls about consumer groups, and their adapters.

use proglog::testing::log::{GroupReset, GroupStatus, ResetOptions, ResetTo};
use proglog::testing::private_methods::*;
use proglog::testing::wire::v1::{self, reset_group_offsets_request, reset_group_request::To};
use serde_json::{Value, json};
use tonic::Request;

use super::client::call;
use super::http::{escape, number, request, string};
use super::log_name;
use super::{Coded, Grpc, Http, RustClient};

/// The description of a group with one topic.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) lag: u64,
    pub(crate) is_behind_retention: bool,
    /// The id and the partitions of each member.
    pub(crate) members: Vec<(String, Vec<u32>)>,
    /// The committed offset and the lag of each partition.
    pub(crate) partitions: Vec<(Option<u64>, u64)>,
}

/// The previous and the new offset of each partition.
pub(crate) type Moves = Vec<(Option<u64>, u64)>;

pub(crate) trait Groups {
    /// Returns the name, the number of members and the lag of each group.
    fn list(&self) -> Vec<(String, u64, u64)>;

    fn describe(&self, name: &str) -> Coded<Group>;

    fn reset(&self, name: &str, topic: &str, options: ResetOptions) -> Coded<Moves>;

    fn delete(&self, name: &str, force: bool) -> Coded<()>;

    fn delete_offsets(&self, name: &str, topic: &str, force: bool) -> Coded<()>;
}

impl From<GroupStatus> for Group {
    fn from(group: GroupStatus) -> Group {
        let members = group.members.into_iter();
        let members = members.map(|it| (it.id, it.assignment.into_values().flatten().collect()));
        let partitions = group.partitions.iter().map(|it| (it.offset.map(|at| at.0), it.lag()));
        Group {
            lag: group.summary.lag(),
            is_behind_retention: group.summary.is_behind_retention(),
            members: members.collect(),
            partitions: partitions.collect(),
        }
    }
}

fn moves(reset: GroupReset) -> Moves {
    reset.partitions.iter().map(|it| (it.previous.map(|at| at.0), it.offset.0)).collect()
}

impl Groups for RustClient {
    fn list(&self) -> Vec<(String, u64, u64)> {
        let groups = call(self.0.list_groups()).expect("groups");
        groups.iter().map(|group| (group.name.clone(), group.n_members, group.lag())).collect()
    }

    fn describe(&self, name: &str) -> Coded<Group> {
        call(self.0.describe_group(name)).map(Group::from)
    }

    fn reset(&self, name: &str, topic: &str, options: ResetOptions) -> Coded<Moves> {
        call(self.0.reset_group(name, &log_name(topic)?, options)).map(moves)
    }

    fn delete(&self, name: &str, force: bool) -> Coded<()> {
        call(self.0.delete_group(name, force))
    }

    fn delete_offsets(&self, name: &str, topic: &str, force: bool) -> Coded<()> {
        call(self.0.delete_group_offsets(name, &log_name(topic)?, force))
    }
}

/// Pages are short, so that rules read several.
const PAGE_GROUPS: u32 = 2;

impl Groups for Grpc {
    fn list(&self) -> Vec<(String, u64, u64)> {
        let mut groups = Vec::new();
        let mut after = Some(String::new());
        while let Some(name) = after {
            let request = Request::new(v1::ListGroupsRequest { after: name, limit: PAGE_GROUPS });
            let page: v1::ListGroupsResponse = self.unary("ListGroups", request).expect("groups");
            groups.extend(page.groups.into_iter().map(|group| {
                (group.name, group.n_members, group.topics.iter().map(|topic| topic.lag).sum())
            }));
            after = Some(page.next_after).filter(|name| !name.is_empty());
        }
        groups
    }

    fn describe(&self, name: &str) -> Coded<Group> {
        let request = Request::new(v1::GetGroupRequest { group: name.to_owned() });
        let group: v1::Group = self.unary("GetGroup", request)?;
        let partitions = group.partitions.iter().map(|it| (it.offset, it.lag)).collect();
        Ok(Group { partitions, ..GroupStatus::from(group).into() })
    }

    fn reset(&self, name: &str, topic: &str, options: ResetOptions) -> Coded<Moves> {
        if options.partition.is_some()
            || matches!(options.to, ResetTo::Offset(_) | ResetTo::Shift(_))
        {
            let request = Request::new(offsets_request(name, topic, options));
            let reset: v1::ResetGroupResponse = self.unary("ResetGroupOffsets", request)?;
            return Ok(moves(reset.into()));
        }
        let to = Some(match options.to {
            ResetTo::Start => To::Start(true),
            ResetTo::Time(timestamp_us) => To::TimestampUs(timestamp_us),
            _ => To::End(true),
        });
        let ResetOptions { dry_run, force, .. } = options;
        let request =
            v1::ResetGroupRequest { group: name.into(), topic: topic.into(), to, dry_run, force };
        let reset: v1::ResetGroupResponse = self.unary("ResetGroup", Request::new(request))?;
        Ok(moves(reset.into()))
    }

    fn delete(&self, name: &str, force: bool) -> Coded<()> {
        let request = Request::new(v1::DeleteGroupRequest { group: name.to_owned(), force });
        self.unary("DeleteGroup", request).map(|v1::DeleteGroupResponse {}| ())
    }

    fn delete_offsets(&self, name: &str, topic: &str, force: bool) -> Coded<()> {
        let request =
            v1::DeleteGroupOffsetsRequest { group: name.into(), topic: topic.into(), force };
        self.unary("DeleteGroupOffsets", Request::new(request)).map(|v1::DeleteGroupResponse {}| ())
    }
}

fn offsets_request(name: &str, topic: &str, options: ResetOptions) -> v1::ResetGroupOffsetsRequest {
    use reset_group_offsets_request::To;
    let to = Some(match options.to {
        ResetTo::Start => To::Start(true),
        ResetTo::Time(timestamp_us) => To::TimestampUs(timestamp_us),
        ResetTo::Offset(offset) => To::Offset(offset.0),
        ResetTo::Shift(n_offsets) => To::Shift(n_offsets),
        _ => To::End(true),
    });
    let ResetOptions { partition, dry_run, force, .. } = options;
    v1::ResetGroupOffsetsRequest {
        group: name.into(),
        topic: topic.into(),
        to,
        dry_run,
        force,
        partition,
    }
}

fn each<T>(list: &Value, convert: impl Fn(&Value) -> T) -> Vec<T> {
    list.as_array().expect("a list").iter().map(convert).collect()
}

impl Groups for Http {
    fn list(&self) -> Vec<(String, u64, u64)> {
        let mut groups = Vec::new();
        let mut after = Some(String::new());
        while after.is_some() {
            let parameters = [("after", after), ("limit", Some(PAGE_GROUPS.to_string()))];
            let page = self.get(request("GET", "/v1/groups", &parameters)).expect("groups");
            groups.extend(each(&page["groups"], |group| {
                (string(&group["name"]), number(&group["members"]), number(&group["lag"]))
            }));
            after = page["next_after"].as_str().map(escape);
        }
        groups
    }

    fn describe(&self, name: &str) -> Coded<Group> {
        let group = self.get(request("GET", &format!("/v1/groups/{}", escape(name)), &[]))?;
        let numbers = |topic: &Value| each(&topic["partitions"], |it| number(it) as u32);
        let member = |it: &Value| (string(&it["member"]), each(&it["topics"], numbers).concat());
        Ok(Group {
            lag: number(&group["lag"]),
            is_behind_retention: group["behind_retention"].as_bool().expect("a boolean"),
            members: each(&group["assignments"], member),
            partitions: each(&group["partitions"], |it| {
                (it["offset"].as_u64(), number(&it["lag"]))
            }),
        })
    }

    fn reset(&self, name: &str, topic: &str, options: ResetOptions) -> Coded<Moves> {
        let to = match options.to {
            ResetTo::Start => "start".to_owned(),
            ResetTo::Time(timestamp_us) => format!("@{timestamp_us}"),
            ResetTo::Offset(offset) => offset.to_string(),
            ResetTo::Shift(n_offsets) => format!("{n_offsets:+}"),
            _ => "end".to_owned(),
        };
        let ResetOptions { partition, dry_run, force, .. } = options;
        let mut body = json!({"topic": topic, "to": to, "dry_run": dry_run, "force": force});
        if let Some(partition) = partition {
            body["partition"] = partition.into();
        }
        let path = format!("/v1/groups/{}/reset", escape(name));
        let reset = self.submit(request("POST", &path, &[]), &body)?;
        Ok(each(&reset["partitions"], |it| (it["previous_offset"].as_u64(), number(&it["offset"]))))
    }

    fn delete(&self, name: &str, force: bool) -> Coded<()> {
        let path = format!("/v1/groups/{}", escape(name));
        let parameters = [("force", force.then(|| force.to_string()))];
        self.send(request("DELETE", &path, &parameters), String::new()).map(drop)
    }

    fn delete_offsets(&self, name: &str, topic: &str, force: bool) -> Coded<()> {
        let path = format!("/v1/groups/{}", escape(name));
        let parameters = [("topic", Some(escape(topic))), ("force", Some(force.to_string()))];
        self.send(request("DELETE", &path, &parameters), String::new()).map(drop)
    }
}
