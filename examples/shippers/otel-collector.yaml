# Sends the events of OpenTelemetry Collector to proglog: see "Log shippers" in docs/http.md.
# A record is one whole export, which has to stay below 4 MiB. So add this `batch` processor to your pipeline. Its sizes
# are chosen for events of up to 4 KB.
processors:
  batch:
    send_batch_size: 500
    send_batch_max_size: 500
exporters:
  otlphttp:
    logs_endpoint: http://localhost:8080/v1/records?split=json
    encoding: json
