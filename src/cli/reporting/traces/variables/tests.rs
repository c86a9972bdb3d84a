//! Tests how the `OTEL_*` variables combine.

use super::*;

fn variables(text: &str) -> Variables {
    let of_line = |line: &str| {
        let (name, value) = line.split_once('=').expect("a variable");
        (format!("OTEL_{name}").into(), value.into())
    };
    Variables::of(text.split(' ').filter(|line| !line.is_empty()).map(of_line))
}

#[test]
fn the_endpoint_follows_protocol_and_signal() {
    for (text, protocol, endpoint) in [
        ("EXPORTER_OTLP_ENDPOINT=http://a:4317", Protocol::Grpc, "http://a:4317/"),
        ("EXPORTER_OTLP_ENDPOINT=a:4317", Protocol::Grpc, "https://a:4317/"),
        (
            "EXPORTER_OTLP_ENDPOINT=a:4317 EXPORTER_OTLP_INSECURE=true",
            Protocol::Grpc,
            "http://a:4317/",
        ),
        (
            "EXPORTER_OTLP_ENDPOINT=https://a/x/ EXPORTER_OTLP_PROTOCOL=http/protobuf",
            Protocol::Http,
            "https://a:443/x/v1/traces",
        ),
        (
            "EXPORTER_OTLP_TRACES_ENDPOINT=http://[::1]:9/own EXPORTER_OTLP_ENDPOINT=http://b \
             EXPORTER_OTLP_TRACES_PROTOCOL=http/protobuf EXPORTER_OTLP_PROTOCOL=grpc TRACES_EXPORTER=otlp",
            Protocol::Http,
            "http://[::1]:9/own",
        ),
    ] {
        let destination = variables(text).destination().expect(text).expect(text);
        assert_eq!((destination.protocol, destination.endpoint.as_str()), (protocol, endpoint));
        assert_eq!(destination.timeout, DEFAULT_TIMEOUT);
    }
}

#[test]
fn there_are_no_traces_without_an_endpoint() {
    const ENDPOINT: &str = "EXPORTER_OTLP_ENDPOINT=http://a:4317";
    assert_eq!(variables("").destination(), Ok(None));
    assert_eq!(variables("EXPORTER_OTLP_PROTOCOL=grpc").destination(), Ok(None));
    for off in ["SDK_DISABLED=TRUE", "TRACES_EXPORTER=none"] {
        assert_eq!(variables(&format!("{ENDPOINT} {off}")).destination(), Ok(None), "{off}");
    }
}

#[test]
fn what_is_not_there_is_rejected_by_its_name() {
    for wrong in [
        "TRACES_EXPORTER=zipkin",
        "EXPORTER_OTLP_PROTOCOL=http/json",
        "EXPORTER_OTLP_TRACES_COMPRESSION=zstd",
        "EXPORTER_OTLP_HEADERS=a=b,c",
        "EXPORTER_OTLP_TIMEOUT=10s",
        "EXPORTER_OTLP_TRACES_ENDPOINT=ftp://a",
    ] {
        let text = format!("EXPORTER_OTLP_ENDPOINT=http://a:4317 {wrong}");
        let said = variables(&text).destination().expect_err(wrong);
        let name = wrong.split('=').next().expect("a name");
        assert!(said.contains(name), "{wrong}: {said}");
    }
    let said = variables("TRACES_EXPORTER=otlp").destination().expect_err("nowhere to go");
    assert!(said.contains("OTEL_EXPORTER_OTLP_ENDPOINT"), "{said}");
}

#[test]
fn variables_without_effect_are_reported() {
    let good = "EXPORTER_OTLP_HEADERS=a=b BSP_SCHEDULE_DELAY=100 TRACES_SAMPLER=always_on TRACES_SAMPLER_ARG=0.5 \
                PROPAGATORS=tracecontext,baggage METRICS_EXPORTER=otlp EXPORTER_OTLP_LOGS_PROTOCOL=x SERVICE_NAME=x";
    assert_eq!(variables(good).not_followed(), Vec::<String>::new());
    for wrong in
        ["TRACES_SAMPLER=xray", "BSP_MAX_QUEUE_SIZE=x", "PROPAGATORS=b3", "SPAN_LINK_COUNT_LIMIT=1"]
    {
        assert_eq!(variables(wrong).not_followed().len(), 1, "{wrong}");
    }
}
