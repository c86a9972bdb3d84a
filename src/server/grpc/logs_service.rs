//! The methods of `log.v1.Logs`: those of `Log` for any log, and the management of logs, topics, cursors and groups.

use tonic::{Request, Response, Status, Streaming};

use super::consume::Records;
use super::log_service::LogService;
use super::produce::Acknowledgements;
use super::status::with_code;
use super::{backups, restore, target, transactions};
use crate::error::StableCode;
use crate::log::copies::restore::RestoreStep;
use crate::log::{
    CursorUpdate, Expected, LogId, LogName, Offset, ResetOptions, ResetTo, SettingKey,
    SettingsChange,
};
use crate::server::admission::{Action, Need};
use crate::server::changes::{CURSORS, Changes};
use crate::service::audit::Event;
use crate::service::{BucketAction, ServiceError};
use crate::wire::v1::log_server::Log;
use crate::wire::v1::reset_group_offsets_request::To;
use crate::wire::v1::{self, cursor_update, reset_group_request};

type Responded<T> = Result<Response<T>, Status>;

impl LogService {
    /// The name and the id of a message's log. A caller that doesn't meet `need` is denied before the id is parsed.
    pub(super) fn permitted<T>(
        &self,
        request: &Request<T>,
        (name, id): (&str, &str),
        need: Need,
    ) -> Result<(LogName, Option<LogId>), Status> {
        let name = target::log_name(&self.admission, name)?;
        target::caller(request).require(&name, need)?;
        Ok((name, target::log_id(id)?))
    }

    fn changes<T>(&self, request: &Request<T>) -> Changes<'_> {
        Changes { logs: &self.logs, caller: target::caller(request), actor: target::actor(request) }
    }
}

#[tonic::async_trait]
impl v1::logs_server::Logs for LogService {
    type ProduceStreamStream = Acknowledgements;
    type ConsumeStreamStream = Records<v1::ConsumeResponse>;
    type ConsumeBatchStream = Records<v1::ConsumeBatchResponse>;
    type GetCatalogStream = Records<v1::CatalogPart>;

    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Responded<v1::ProduceResponse> {
        Log::produce(self, request).await
    }

    async fn produce_batch(
        &self,
        request: Request<v1::ProduceBatchRequest>,
    ) -> Responded<v1::ProduceBatchResponse> {
        Log::produce_batch(self, request).await
    }

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceRequest>>,
    ) -> Responded<Acknowledgements> {
        Log::produce_stream(self, request).await
    }

    async fn consume(
        &self,
        request: Request<v1::ConsumeRequest>,
    ) -> Responded<v1::ConsumeResponse> {
        Log::consume(self, request).await
    }

    async fn consume_stream(
        &self,
        request: Request<v1::ConsumeRequest>,
    ) -> Responded<Records<v1::ConsumeResponse>> {
        Log::consume_stream(self, request).await
    }

    async fn consume_batch(
        &self,
        request: Request<v1::ConsumeBatchRequest>,
    ) -> Responded<Records<v1::ConsumeBatchResponse>> {
        Log::consume_batch(self, request).await
    }

    async fn get_log(&self, request: Request<v1::GetLogRequest>) -> Responded<v1::GetLogResponse> {
        Log::get_log(self, request).await
    }

    async fn read_frames(
        &self,
        request: Request<v1::ReadFramesRequest>,
    ) -> Responded<v1::ReadFramesResponse> {
        backups::frames(self, request).await.map(Response::new)
    }

    async fn get_catalog(
        &self,
        request: Request<v1::GetCatalogRequest>,
    ) -> Responded<Records<v1::CatalogPart>> {
        backups::catalog(self, request).await.map(Response::new)
    }

    async fn get_outcomes(
        &self,
        request: Request<v1::GetOutcomesRequest>,
    ) -> Responded<v1::GetOutcomesResponse> {
        backups::outcomes(self, request).await.map(Response::new)
    }

    async fn create_log(
        &self,
        request: Request<v1::CreateLogRequest>,
    ) -> Responded<v1::LogSummary> {
        let message = request.get_ref();
        let name = target::log_name(&self.admission, &message.log)?;
        let settings = message.settings.unwrap_or_default().into();
        Ok(Response::new(self.changes(&request).create_log(&name, settings).await?.into()))
    }

    async fn configure_log(
        &self,
        request: Request<v1::ConfigureLogRequest>,
    ) -> Responded<v1::LogSummary> {
        let message = request.get_ref();
        let (name, id) =
            self.permitted(&request, (&message.log, &message.log_id), Need::ChangeTopic)?;
        let change = settings_change(message.settings, &message.unset)?;
        Ok(Response::new(self.changes(&request).configure_log(&name, id, change).await?.into()))
    }

    async fn delete_log(
        &self,
        request: Request<v1::DeleteLogRequest>,
    ) -> Responded<v1::DeleteLogResponse> {
        let message = request.get_ref();
        let (name, id) =
            self.permitted(&request, (&message.log, &message.log_id), Need::DeleteTopic)?;
        self.changes(&request).delete_log(&name, id).await?;
        Ok(Response::new(v1::DeleteLogResponse {}))
    }

    async fn truncate_log(
        &self,
        request: Request<v1::TruncateLogRequest>,
    ) -> Responded<v1::TruncateLogResponse> {
        let message = request.get_ref();
        let (name, id) =
            self.permitted(&request, (&message.log, &message.log_id), Need::Truncate)?;
        let lowest = self.changes(&request).truncate_log(&name, id, Offset(message.before)).await?;
        Ok(Response::new(v1::TruncateLogResponse { lowest_offset: lowest.0 }))
    }

    async fn list_logs(
        &self,
        request: Request<v1::ListLogsRequest>,
    ) -> Responded<v1::ListLogsResponse> {
        let caller = target::caller(&request);
        let v1::ListLogsRequest { after, limit, only } = request.into_inner();
        let (logs, next_after) = if only.is_empty() {
            let after = page_start(&after)?;
            let limit = (limit > 0).then_some(limit.into());
            self.logs.page(after, limit, move |name| caller.may_see(name)).await?
        } else {
            let name = target::log_name(&self.admission, &only)?;
            caller.require(&name, Need::SeeTopic)?;
            (vec![self.logs.set()?.describe(&name, None).await?], None)
        };
        Ok(Response::new(v1::ListLogsResponse {
            server_settings: self.logs.set().ok().map(|set| set.server_settings().into()),
            logs: logs.into_iter().map(Into::into).collect(),
            next_after: next_after.map(|name| name.to_string()).unwrap_or_default(),
        }))
    }

    async fn create_topic(&self, request: Request<v1::CreateTopicRequest>) -> Responded<v1::Topic> {
        let message = request.get_ref();
        let name = target::log_name(&self.admission, &message.topic)?;
        let settings = message.settings.unwrap_or_default().into();
        let topic =
            self.changes(&request).create_topic(&name, message.partitions, settings).await?;
        Ok(Response::new(topic.into()))
    }

    async fn configure_topic(
        &self,
        request: Request<v1::ConfigureTopicRequest>,
    ) -> Responded<v1::Topic> {
        let message = request.get_ref();
        let (name, id) =
            self.permitted(&request, (&message.topic, &message.log_id), Need::ChangeTopic)?;
        let settings = settings_change(message.settings, &message.unset)?;
        let topic =
            self.changes(&request).configure_topic(&name, id, message.partitions, settings).await?;
        Ok(Response::new(topic.into()))
    }

    async fn delete_topic(
        &self,
        request: Request<v1::DeleteTopicRequest>,
    ) -> Responded<v1::DeleteTopicResponse> {
        let message = request.get_ref();
        let (name, id) =
            self.permitted(&request, (&message.topic, &message.log_id), Need::DeleteTopic)?;
        self.changes(&request).delete_topic(&name, id).await?;
        Ok(Response::new(v1::DeleteTopicResponse {}))
    }

    async fn get_topic(&self, request: Request<v1::GetTopicRequest>) -> Responded<v1::Topic> {
        let name = target::log_name(&self.admission, &request.get_ref().topic)?;
        target::caller(&request).require(&name, Need::SeeTopic)?;
        Ok(Response::new(self.logs.set()?.topic(&name).await?.into()))
    }

    async fn list_topics(
        &self,
        request: Request<v1::ListTopicsRequest>,
    ) -> Responded<v1::ListTopicsResponse> {
        let caller = target::caller(&request);
        let v1::ListTopicsRequest { after, limit } = request.into_inner();
        let after = page_start(&after)?;
        let limit = (limit > 0).then_some(limit.into());
        let (topics, next_after) =
            self.logs.set()?.topics(after, limit, move |name| caller.may_see(name)).await?;
        Ok(Response::new(v1::ListTopicsResponse {
            topics: topics.into_iter().map(Into::into).collect(),
            next_after: next_after.map(|name| name.to_string()).unwrap_or_default(),
        }))
    }

    async fn begin_restore(
        &self,
        request: Request<v1::RestoreRequest>,
    ) -> Responded<v1::BeginRestoreResponse> {
        let set = self.logs.set()?;
        let logs = restore::permitted_logs(&self.admission, &request)?;
        let event = Event::restore_begun(&restore::topic_names(&logs));
        let begun = set.begin_restore(logs, request.get_ref().accept_loss);
        let ids = target::actor(&request).record(event, begun).await?;
        Ok(Response::new(v1::BeginRestoreResponse {
            log_ids: ids.iter().map(ToString::to_string).collect(),
            retain_bytes: set.backend.default_retention().max_bytes,
        }))
    }

    async fn append_to_restore(
        &self,
        request: Request<v1::RestoreChunk>,
    ) -> Responded<v1::RestoreResponse> {
        let set = self.logs.set()?;
        restore::require(&self.admission, &target::caller(&request), &request.get_ref().log)?;
        set.append_chunk(request.into_inner()).await?;
        Ok(Response::new(v1::RestoreResponse {}))
    }

    async fn publish_restore(
        &self,
        request: Request<v1::RestoreRequest>,
    ) -> Responded<v1::RestoreResponse> {
        let set = self.logs.set()?;
        let logs = restore::permitted_logs(&self.admission, &request)?;
        let event = Event::topics_restored(&restore::topic_names(&logs));
        let published = set.backend.restore(RestoreStep::Publish(logs));
        target::actor(&request).record(event, published).await?;
        Ok(Response::new(v1::RestoreResponse {}))
    }

    async fn replace_topics(
        &self,
        request: Request<v1::ReplaceTopicsRequest>,
    ) -> Responded<v1::RestoreResponse> {
        let set = self.logs.set()?;
        let caller = target::caller(&request);
        let mut swap = request.get_ref().parse().map_err(ServiceError::from)?;
        swap.live.iter().try_for_each(|log| {
            restore::require(&self.admission, &caller, log.entry.name.as_str())
        })?;
        swap.successors
            .iter_mut()
            .try_for_each(|log| restore::permit(&self.admission, &caller, &mut log.entry))?;
        let event = Event::topics_replaced(&restore::topic_names(&swap.restored()));
        let replaced = set.backend.restore(RestoreStep::Swap(swap));
        target::actor(&request).record(event, replaced).await?;
        Ok(Response::new(v1::RestoreResponse {}))
    }

    async fn cancel_restore(
        &self,
        request: Request<v1::CancelRestoreRequest>,
    ) -> Responded<v1::RestoreResponse> {
        let set = self.logs.set()?;
        let topics = request.get_ref().parse().map_err(ServiceError::from)?;
        let names = Vec::from_iter(topics.iter().map(|(topic, _)| topic.as_str()));
        for name in &names {
            self.permitted(&request, (name, ""), Need::InFile(Action::Admin))?;
        }
        let event = Event::restore_cancelled(&names.join(","));
        let cancelled = set.backend.restore(RestoreStep::Cancel(topics));
        target::actor(&request).record(event, cancelled).await?;
        Ok(Response::new(v1::RestoreResponse {}))
    }

    async fn check_restore(
        &self,
        request: Request<v1::RestoreRequest>,
    ) -> Responded<v1::CheckRestoreResponse> {
        let set = self.logs.set()?;
        let logs = restore::permitted_logs(&self.admission, &request)?;
        let producers = &self.logs.health_state.producers;
        let checked = set.check_restore(logs, request.get_ref().accept_loss, producers).await?;
        Ok(Response::new(checked))
    }

    async fn set_cursors(
        &self,
        request: Request<v1::SetCursorsRequest>,
    ) -> Responded<v1::SetCursorsResponse> {
        let changes = self.changes(&request);
        let mut updates = Vec::new();
        for message in request.into_inner().cursors {
            let log = target::log_name(&self.admission, &message.log)?;
            let id = target::log_id(&message.log_id)?;
            let expected = match message.expected {
                Some(cursor_update::Expected::ExpectedOffset(offset)) => {
                    Expected::At(Offset(offset))
                }
                Some(cursor_update::Expected::ExpectNone(true)) => Expected::Absent,
                Some(cursor_update::Expected::ExpectNone(false)) | None => Expected::Any,
            };
            let v1::CursorUpdate { cursor, offset, note, hold, .. } = message;
            let update =
                CursorUpdate { expected, note, hold, ..CursorUpdate::new(&cursor, Offset(offset)) };
            updates.push((log, id, update));
        }
        // `read --group` commits with this method, so stored rules for the group count here.
        let cursors = changes.set_cursors(updates, Need::UseGroup).await?;
        Ok(Response::new(v1::SetCursorsResponse {
            cursors: cursors.into_iter().map(Into::into).collect(),
        }))
    }

    async fn delete_cursor(
        &self,
        request: Request<v1::DeleteCursorRequest>,
    ) -> Responded<v1::DeleteCursorResponse> {
        let message = request.get_ref();
        let (name, id) = self.permitted(&request, (&message.log, &message.log_id), CURSORS)?;
        let expected =
            message.expected_offset.map_or(Expected::Any, |offset| Expected::At(Offset(offset)));
        self.changes(&request).delete_cursor(&name, id, &message.cursor, expected).await?;
        Ok(Response::new(v1::DeleteCursorResponse {}))
    }

    async fn list_cursors(
        &self,
        request: Request<v1::ListCursorsRequest>,
    ) -> Responded<v1::ListCursorsResponse> {
        let message = request.get_ref();
        let (name, id) = self.permitted(&request, (&message.log, &message.log_id), CURSORS)?;
        let only = Some(message.only.clone()).filter(|only| !only.is_empty());
        let cursors = self.logs.set()?.cursors(&name, id, only).await?;
        let cursors = cursors.into_iter().map(Into::into).collect();
        Ok(Response::new(v1::ListCursorsResponse { cursors }))
    }

    async fn list_groups(
        &self,
        request: Request<v1::ListGroupsRequest>,
    ) -> Responded<v1::ListGroupsResponse> {
        let caller = target::caller(&request);
        let v1::ListGroupsRequest { after, limit } = request.into_inner();
        let limit = (limit > 0).then_some(limit.into());
        let (groups, next_after) = self.logs.set()?.list_groups(after, limit, caller).await?;
        Ok(Response::new(v1::ListGroupsResponse {
            groups: groups.into_iter().map(Into::into).collect(),
            next_after: next_after.unwrap_or_default(),
        }))
    }

    async fn get_group(&self, request: Request<v1::GetGroupRequest>) -> Responded<v1::Group> {
        let caller = target::caller(&request);
        let group = request.into_inner().group;
        caller.require_group(&group, Need::SeeGroup)?;
        Ok(Response::new(self.logs.set()?.describe_group(group, caller).await?.into()))
    }

    async fn reset_group(
        &self,
        request: Request<v1::ResetGroupRequest>,
    ) -> Responded<v1::ResetGroupResponse> {
        self.reset_group_offsets(request.map(in_all_partitions)).await
    }

    async fn delete_group(
        &self,
        request: Request<v1::DeleteGroupRequest>,
    ) -> Responded<v1::DeleteGroupResponse> {
        let changes = self.changes(&request);
        let v1::DeleteGroupRequest { group, force } = request.into_inner();
        changes.delete_group(&group, force).await?;
        Ok(Response::new(v1::DeleteGroupResponse {}))
    }

    async fn reset_group_offsets(
        &self,
        request: Request<v1::ResetGroupOffsetsRequest>,
    ) -> Responded<v1::ResetGroupResponse> {
        let changes = self.changes(&request);
        let v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition } =
            request.into_inner();
        changes.caller.require_group(&group, Need::UseGroup)?;
        let topic = self.admission.log_name(&topic)?;
        let to = match to {
            Some(To::Start(true)) => ResetTo::Start,
            Some(To::End(true)) => ResetTo::End,
            Some(To::TimestampUs(timestamp_us)) => ResetTo::Time(timestamp_us),
            Some(To::Offset(offset)) => ResetTo::Offset(Offset(offset)),
            Some(To::Shift(n_offsets)) => ResetTo::Shift(n_offsets),
            Some(To::Start(false) | To::End(false)) | None => {
                changes.require_reset(&group, &topic)?;
                let hint = "set one field of `to`, such as `start`, `end` or `timestamp_us`";
                return Err(with_code(&StableCode::BadGroup, "the reset has no target", hint));
            }
        };
        let options = ResetOptions { to, partition, dry_run, force };
        Ok(Response::new(changes.reset_group(&group, &topic, options).await?.into()))
    }

    async fn delete_group_offsets(
        &self,
        request: Request<v1::DeleteGroupOffsetsRequest>,
    ) -> Responded<v1::DeleteGroupResponse> {
        let changes = self.changes(&request);
        let v1::DeleteGroupOffsetsRequest { group, topic, force } = request.into_inner();
        changes.caller.require_group(&group, Need::DeleteGroup)?;
        let topic = self.admission.log_name(&topic)?;
        changes.delete_group_offsets(&group, &topic, force).await?;
        Ok(Response::new(v1::DeleteGroupResponse {}))
    }

    async fn list_transactions(
        &self,
        request: Request<v1::ListTransactionsRequest>,
    ) -> Responded<v1::ListTransactionsResponse> {
        Ok(Response::new(transactions::list(self.logs.set()?, request).await?))
    }

    async fn abort_transaction(
        &self,
        request: Request<v1::AbortTransactionRequest>,
    ) -> Responded<v1::AbortTransactionResponse> {
        self.changes(&request).abort_transaction(&request.get_ref().id).await?;
        Ok(Response::new(v1::AbortTransactionResponse {}))
    }

    async fn get_rollback(
        &self,
        _: Request<v1::GetRollbackRequest>,
    ) -> Responded<v1::GetRollbackResponse> {
        let rollback = self.logs.set()?.rollback_status().await?;
        Ok(Response::new(v1::GetRollbackResponse {
            version: rollback.version,
            obstacles: rollback.obstacles,
            new_formats: rollback.new_formats == Some(true),
        }))
    }

    async fn get_health(
        &self,
        request: Request<v1::GetHealthRequest>,
    ) -> Responded<v1::GetHealthResponse> {
        let caller = target::caller(&request);
        let mut restores = self.logs.set()?.unfinished_restores().await;
        restores.retain(|(topic, _)| caller.may_see(topic));
        let restore = |(topic, size_bytes): (LogName, u64)| v1::UnfinishedRestore {
            topic: topic.to_string(),
            size_bytes,
        };
        Ok(Response::new(v1::GetHealthResponse {
            restores: restores.into_iter().map(restore).collect(),
            nodes: self.logs.set()?.backend.health_of_nodes(),
            server: self.logs.health_state.report(0),
            problems: self.logs.health_state.problems_without_damage(),
            damage: self.logs.health_state.damage(|name| caller.may_see(name)),
        }))
    }

    async fn get_bucket(&self, request: Request<v1::BucketRequest>) -> Responded<v1::BucketStatus> {
        Ok(Response::new(self.changes(&request).ask_bucket(BucketAction::Status).await?.into()))
    }

    async fn flush_bucket(
        &self,
        request: Request<v1::BucketRequest>,
    ) -> Responded<v1::BucketStatus> {
        Ok(Response::new(self.changes(&request).ask_bucket(BucketAction::Flush).await?.into()))
    }

    async fn take_over_bucket(
        &self,
        request: Request<v1::BucketRequest>,
    ) -> Responded<v1::BucketStatus> {
        Ok(Response::new(self.changes(&request).ask_bucket(BucketAction::TakeOver).await?.into()))
    }

    async fn preview_take_over(
        &self,
        request: Request<v1::BucketRequest>,
    ) -> Responded<v1::TakeOverPreview> {
        self.changes(&request).require_bucket()?;
        let effects = self.logs.set()?.preview_takeover().await?;
        Ok(Response::new(v1::TakeOverPreview { effects }))
    }

    async fn confirm_bucket(
        &self,
        request: Request<v1::BucketRequest>,
    ) -> Responded<v1::BucketStatus> {
        Ok(Response::new(self.changes(&request).ask_bucket(BucketAction::Confirm).await?.into()))
    }
}

/// The request of `ResetGroupOffsets` that means the same.
fn in_all_partitions(request: v1::ResetGroupRequest) -> v1::ResetGroupOffsetsRequest {
    let v1::ResetGroupRequest { group, topic, to, dry_run, force } = request;
    let to = to.map(|to| match to {
        reset_group_request::To::Start(is_set) => To::Start(is_set),
        reset_group_request::To::End(is_set) => To::End(is_set),
        reset_group_request::To::TimestampUs(timestamp_us) => To::TimestampUs(timestamp_us),
    });
    v1::ResetGroupOffsetsRequest { group, topic, to, dry_run, force, partition: None }
}

/// The name after which a page of logs or topics begins.
fn page_start(after: &str) -> Result<Option<LogName>, ServiceError> {
    Ok(if after.is_empty() { None } else { Some(LogName::new(after)?) })
}

fn settings_change(
    set: Option<v1::LogSettings>,
    unset: &[String],
) -> Result<SettingsChange, Status> {
    let set = set.unwrap_or_default();
    let mut change = SettingsChange::from_fn(|key| set.number(key).map(Some));
    for name in unset {
        let unknown = || {
            let hint = format!("use {}", SettingKey::ALL.map(SettingKey::name).join(", "));
            with_code(&StableCode::BadLogSettings, "`unset` has a name that is no setting", &hint)
        };
        let key = SettingKey::ALL.into_iter().find(|key| key.name() == name).ok_or_else(unknown)?;
        change[key] = Some(None);
    }
    Ok(change)
}
