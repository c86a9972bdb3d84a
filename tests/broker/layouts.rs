//! A sample request of each API, and its response; see `schema`. Later ones use what earlier ones have stored.

/// The key of each API, its versions, its request and its response.
pub(crate) const APIS: &[(i16, [i16; 2], &str, &str)] = &[
    // Produce
    (
        0,
        [0, 8],
        "transaction:string@3=null acks:i16=-1 timeout:i32=30000
         topics:[ name:string=t partitions:[ index:i32=1 records:bytes=batch ] ]",
        "topics:[=1 name:string=t partitions:[=1 index:i32=1 error:i16=0 offset:i64 time:i64@2=-1 start:i64@5=0
         records:[@8=0 ] message:string@8= ] ] throttle:i32@1=0",
    ),
    // Fetch
    (
        1,
        [4, 11],
        "replica:i32=-1 wait:i32 min:i32=1 max:i32=9000 isolation:i8=1 session:i32@7 epoch:i32@7=-1
         topics:[ name:string=t partitions:[ index:i32=1 epoch:i32@9=-1 offset:i64=2 start:i64@5=-1 max:i32=9000 ] ]
         | forgotten:[@7=0 ] rack:string@11",
        "throttle:i32=0 error:i16@7=0 session:i32@7=0 topics:[=1 name:string=t partitions:[=1 index:i32=1
         error:i16=0 end:i64=9 stable:i64=9 start:i64@5=0 aborted:[=0 ] replica:i32@11=-1 records:bytes ] ]",
    ),
    // ListOffsets
    (
        2,
        [1, 5],
        "replica:i32=-1 isolation:i8@2 topics:[ name:string=t partitions:[ index:i32=1 epoch:i32@4=-1 time:i64=-1 ] ]",
        "throttle:i32@2=0 topics:[=1 name:string=t partitions:[=1 index:i32=1 error:i16=0 time:i64=-1 offset:i64=9
         epoch:i32@4=-1 ] ]",
    ),
    // Metadata
    (
        3,
        [0, 8],
        "topics:[ name:string=t ] create:i8@4 | cluster_operations:i8@8 topic_operations:i8@8",
        "throttle:i32@3=0 brokers:[=1 id:i32=1 host:string port:i32 rack:string@1= ] cluster:string@2=proglog
         controller:i32@1=1 topics:[=1 error:i16=0 name:string=t internal:i8@1=0 partitions:[=3 error:i16=0 index:i32
         leader:i32=1 epoch:i32@7=-1 replicas:[=1 id:i32=1 ] in_sync:[=1 id:i32=1 ] offline:[@5=0 ] ]
         operations:i32@8 ] operations:i32@8",
    ),
    // OffsetCommit
    (
        8,
        [1, 7],
        "group:string=g generation:i32=-1 member:string instance:string@7=null retention:i64@2-4=-1
         topics:[ name:string=t partitions:[ index:i32=1 offset:i64=5 epoch:i32@6=-1 time:i64@1-1=-1
         metadata:string=note ] ]",
        "throttle:i32@3=0 topics:[=1 name:string=t partitions:[=1 index:i32=1 error:i16=0 ] ]",
    ),
    // OffsetFetch
    (
        9,
        [1, 5],
        "group:string=g topics:[ name:string=t partitions:[ index:i32=1 ] ]",
        "throttle:i32@3=0 topics:[=1 name:string=t partitions:[=1 index:i32=1 offset:i64=5 epoch:i32@5=-1
         metadata:string=note error:i16=0 ] ] error:i16@2=0",
    ),
    // FindCoordinator
    (
        10,
        [0, 2],
        "key:string=g type:i8@1",
        "throttle:i32@1=0 error:i16=0 message:string@1= id:i32=1 host:string port:i32",
    ),
    // JoinGroup. In version 4 the member is dynamic, and only gets its id.
    (
        11,
        [0, 5],
        "group:string=join$ session:i32=600000 rebalance:i32@1=600000 member:string instance:string@5=worker
         type:string=consumer protocols:[ name:string=range metadata:bytes=topics ]",
        "throttle:i32@2=0 error:i16@0-3=0 error:i16@4-4=79 error:i16@5=0 generation:i32 protocol:string leader:string
         member:string members:[ id:string instance:string@5=worker metadata:bytes=topics ]",
    ),
    // Heartbeat
    (
        12,
        [0, 3],
        "group:string=join5 generation:i32=1 member:string=other instance:string@3=worker",
        "throttle:i32@1=0 error:i16@0-2=25 error:i16@3=82",
    ),
    // LeaveGroup
    (
        13,
        [0, 3],
        "group:string=join5 member:string@0-2=other members:[@3 id:string=other instance:string=worker ]",
        "throttle:i32@1=0 error:i16@0-2=25 error:i16@3=0
         members:[@3=1 id:string=other instance:string=worker error:i16=82 ]",
    ),
    // SyncGroup
    (
        14,
        [0, 3],
        "group:string=join5 generation:i32=1 member:string=other instance:string@3=worker
         assignments:[ id:string=other assignment:bytes=all ]",
        "throttle:i32@1=0 error:i16@0-2=25 error:i16@3=82 assignment:bytes=",
    ),
    // DescribeGroups
    (
        15,
        [0, 4],
        "groups:[ name:string=join5 ] | operations:i8@3",
        "throttle:i32@1=0 groups:[=1 error:i16=0 name:string=join5 state:string=CompletingRebalance
         type:string=consumer protocol:string members:[=1 id:string instance:string@4=worker client:string=test
         host:string metadata:bytes assignment:bytes ] operations:i32@3 ]",
    ),
    // ListGroups
    (16, [0, 2], "", "throttle:i32@1=0 error:i16=0 groups:[=6 name:string type:string=consumer ]"),
    // SaslHandshake
    (17, [0, 1], "mechanism:string=PLAIN", "error:i16=0 mechanisms:[=2 name:string ]"),
    // ApiVersions. Version 3 has tagged fields in its header, and two compact strings.
    (
        18,
        [0, 3],
        "| tags:i8@3 software:i8@3=1 version:i8@3=1 tags:i8@3",
        "error:i16=0 apis:[@0-2 key:i16 first:i16 last:i16 ] apis:{@3 key:i16 first:i16 last:i16 tags:i8=0 }
         throttle:i32@1=0 tags:i8@3=0",
    ),
    // CreateTopics
    (
        19,
        [2, 4],
        "topics:[ name:string=new partitions:i32=1 replicas:i16=1 assignments:[ index:i32 brokers:[ id:i32=1 ] ]
         configs:[ name:string=retention.ms value:string=5 ] ] timeout:i32=30000 validate:i8=1",
        "throttle:i32=0 topics:[=1 name:string=new error:i16=39 message:string ]",
    ),
    // DeleteTopics
    (
        20,
        [1, 3],
        "topics:[ name:string=absent ] | timeout:i32=30000",
        "throttle:i32=0 topics:[=1 name:string=absent error:i16=3 ]",
    ),
    // DeleteRecords
    (
        21,
        [0, 1],
        "topics:[ name:string=t partitions:[ index:i32=1 offset:i64=1 ] ] | timeout:i32=30000",
        "throttle:i32=0 topics:[=1 name:string=t partitions:[=1 index:i32=1 start:i64=0 error:i16=0 ] ]",
    ),
    // InitProducerId
    (
        22,
        [0, 1],
        "transaction:string=null | timeout:i32=30000",
        "throttle:i32=0 error:i16=0 id:i64 epoch:i16=0",
    ),
    // DescribeConfigs
    (
        32,
        [0, 2],
        "resources:[ type:i8=2 name:string=t keys:[ key:string=cleanup.policy ] ] synonyms:i8@1",
        "throttle:i32=0 results:[=1 error:i16=0 message:string= type:i8=2 name:string=t configs:[=1
         name:string=cleanup.policy value:string=delete read_only:i8=1 default:i8@0-0=1 source:i8@1=5 sensitive:i8=0
         synonyms:[@1=0 ] ] ]",
    ),
    // SaslAuthenticate, without a handshake
    (36, [0, 1], "message:bytes=token", "error:i16=34 message:string reply:bytes= lifetime:i64@1=0"),
    // CreatePartitions
    (
        37,
        [0, 1],
        "topics:[ name:string=t count:i32=4 assignments:[ brokers:[ id:i32=1 ] ] ] timeout:i32=30000 validate:i8=1",
        "throttle:i32=0 topics:[=1 name:string=t error:i16=39 message:string ]",
    ),
    // DeleteGroups
    (
        42,
        [0, 1],
        "groups:[ name:string=join5 ]",
        "throttle:i32=0 groups:[=1 name:string=join5 error:i16=68 ]",
    ),
];
