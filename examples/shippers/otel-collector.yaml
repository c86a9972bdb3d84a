# Sends the events of OpenTelemetry Collector to proglog: see docs/log-shippers.md.
processors:
  batch:
    send_batch_size: 500
    send_batch_max_size: 500
exporters:
  otlphttp:
    logs_endpoint: http://localhost:8080/v1/records?split=json
    encoding: json
