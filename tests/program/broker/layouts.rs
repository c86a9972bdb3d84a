//! A sample request of each API; see `schema`.

use kafka_protocol::messages::ApiKey::{self, *};

pub(crate) const REQUESTS: &[(ApiKey, &str)] = &[
    (
        Produce,
        "transaction:string@3=null acks:i16=-1 timeout:i32=30000
         topics:[ name:string=t partitions:[ index:i32=1 records:bytes=batch ] ]",
    ),
    (
        Fetch,
        "replica:i32=-1 wait:i32 min:i32=1 max:i32=9000 isolation:i8=1 session:i32@7 epoch:i32@7=-1
         topics:[ name:string=t partitions:[ index:i32=1 epoch:i32@9=-1 offset:i64=2 last_epoch:i32@12=-1
         start:i64@5=-1 max:i32=9000 ] ] | forgotten:[@7=0 ] rack:string@11",
    ),
    (
        ListOffsets,
        "replica:i32=-1 isolation:i8@2 topics:[ name:string=t partitions:[ index:i32=1 epoch:i32@4=-1 time:i64=-1 ] ]",
    ),
    (
        Metadata,
        "topics:[ id:uuid@10 name:string=t ] create:i8@4 | cluster_operations:i8@8-10 topic_operations:i8@8",
    ),
    (
        OffsetCommit,
        "group:string=g generation:i32=-1 member:string instance:string@7=null retention:i64@2-4=-1
         topics:[ name:string=t partitions:[ index:i32=1 offset:i64=5 epoch:i32@6=-1 time:i64@1-1=-1
         metadata:string=note ] ]",
    ),
    (
        OffsetFetch,
        "group:string@0-7=g topics:[@0-7 name:string=t partitions:( index:i32=1 ) ]
         groups:[@8 name:string=g member:string@9=null epoch:i32@9=-1
         topics:[ name:string=t partitions:( index:i32=1 ) ] ] stable:i8@7",
    ),
    (FindCoordinator, "key:string@0-3=g type:i8@1 keys:(@4 key:string=g )"),
    (
        JoinGroup,
        "group:string=join$ session:i32=600000 rebalance:i32@1=600000 member:string instance:string@5=worker
         type:string=consumer protocols:[ name:string=range metadata:bytes=topics ] | reason:string@8=test",
    ),
    (Heartbeat, "group:string=g generation:i32=1 member:string=other instance:string@3=worker"),
    (
        LeaveGroup,
        "group:string=g member:string@0-2=other
         members:[@3 id:string=other instance:string=worker reason:string@5=test ]",
    ),
    (
        SyncGroup,
        "group:string=g generation:i32=1 member:string=other instance:string@3=worker type:string@5=consumer
         protocol:string@5=range assignments:[ id:string=other assignment:bytes=all ]",
    ),
    (DescribeGroups, "groups:( name:string=g ) operations:i8@3"),
    (ListGroups, "states:(@4 state:string=Stable ) types:(@5 type:string=classic )"),
    (SaslHandshake, "mechanism:string=PLAIN"),
    (ApiVersions, "| software:string@3=test version:string@3=1"),
    (
        CreateTopics,
        "topics:[ name:string=new partitions:i32=1 replicas:i16=1 assignments:[ index:i32 brokers:( id:i32=1 ) ]
         configs:[ name:string=retention.ms value:string=5 ] ] timeout:i32=30000 validate:i8=1",
    ),
    (
        DeleteTopics,
        "names:(@0-5 name:string=absent ) topics:[@6 name:string=absent id:uuid ] | timeout:i32=30000",
    ),
    (
        DeleteRecords,
        "topics:[ name:string=t partitions:[ index:i32=1 offset:i64=1 ] ] | timeout:i32=30000",
    ),
    (InitProducerId, "transaction:string=null timeout:i32=30000 id:i64@3=-1 epoch:i16@3=-1"),
    (
        AddPartitionsToTxn,
        "transaction:string=app id:i64=1 epoch:i16 topics:[ name:string=t partitions:( index:i32=1 ) ]",
    ),
    (AddOffsetsToTxn, "transaction:string=app id:i64=1 epoch:i16 group:string=g"),
    (EndTxn, "transaction:string=app id:i64=1 epoch:i16 commit:i8=1"),
    (
        TxnOffsetCommit,
        "transaction:string=app group:string=g id:i64=1 epoch:i16 generation:i32@3=-1 member:string@3
         instance:string@3=null
         topics:[ name:string=t partitions:[ index:i32=1 offset:i64=5 epoch:i32@2=-1 metadata:string=note ] ]",
    ),
    (
        DescribeAcls,
        "| type:i8=2 name:string=t pattern:i8@1=3 principal:string=ann host:string=* operation:i8=3 allow:i8=3",
    ),
    (
        CreateAcls,
        "rules:[ type:i8=2 name:string=t pattern:i8@1=3 principal:string=ann host:string=* operation:i8=3 allow:i8=3 ]",
    ),
    (
        DeleteAcls,
        "filters:[ type:i8=2 name:string=t pattern:i8@1=3 principal:string=ann host:string=* operation:i8 allow:i8 ]",
    ),
    (
        DescribeConfigs,
        "resources:[ type:i8=2 name:string=t keys:( key:string=cleanup.policy ) ] synonyms:i8@1 | docs:i8@3",
    ),
    (
        AlterConfigs,
        "resources:[ type:i8=2 name:string=t configs:[ name:string=retention.ms value:string=5 ] ] validate:i8",
    ),
    (DescribeLogDirs, "topics:[ name:string=t partitions:( index:i32=1 ) ]"),
    (SaslAuthenticate, "message:bytes=token"),
    (
        CreatePartitions,
        "topics:[ name:string=t count:i32=4 assignments:[ brokers:( id:i32=1 ) ] ] timeout:i32=30000 validate:i8=1",
    ),
    (DeleteGroups, "groups:( name:string=g )"),
    (
        IncrementalAlterConfigs,
        "resources:[ type:i8=2 name:string=t configs:[ name:string=retention.ms operation:i8 value:string=5 ] ]
         validate:i8",
    ),
    (
        AlterPartitionReassignments,
        "timeout:i32=30000 topics:[ name:string=t partitions:[ index:i32=1 replicas:( id:i32=1 ) ] ]",
    ),
    (ListPartitionReassignments, "| timeout:i32=30000 topics:[ name:string=t partitions:( index:i32=1 ) ]"),
    (OffsetDelete, "group:string=g topics:[ name:string=t partitions:[ index:i32=1 ] ]"),
    (DescribeCluster, "| operations:i8 endpoint:i8@1=1"),
    (DescribeProducers, "topics:[ name:string=t partitions:( index:i32=1 ) ]"),
    (DescribeTransactions, "transactions:( name:string=app )"),
    (ListTransactions, "states:( state:string=Ongoing ) producers:( id:i64=1 ) duration:i64@1=-1"),
    (
        ConsumerGroupHeartbeat,
        "group:string=g member:string=m epoch:i32=1 instance:string=null rack:string=null timeout:i32=30000
         topics:( name:string=t ) pattern:string@1=t.* assignor:string=range owned:[ id:uuid partitions:( index:i32 ) ]",
    ),
    (ConsumerGroupDescribe, "groups:( name:string=g ) operations:i8"),
];
