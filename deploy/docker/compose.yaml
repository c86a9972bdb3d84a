# One server for development, without TLS and logins:
#
#   docker compose -f deploy/docker/compose.yaml up --wait
#
# | clients                       | Kafka          | HTTP           | gRPC           |
# | other services of this file   | proglog:9092   | proglog:8080   | proglog:8400   |
# | programs on this machine      | 127.0.0.1:9092 | 127.0.0.1:8080 | 127.0.0.1:8400 |
#
# A client connects to the address that the server advertises. That differs inside and outside of the network, so the
# clients outside have listeners of their own.
name: proglog

services:
  proglog:
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    environment:
      # Whoever reaches a port may do everything, so the ports are published on loopback only.
      PROGLOG_INSECURE: "true"
      PROGLOG_KAFKA_ADDR: 0.0.0.0:9092
      PROGLOG_ADVERTISE_KAFKA: proglog:9092
      PROGLOG_ADVERTISE_GRPC: proglog:8400
      PROGLOG_ADVERTISE_HTTP: proglog:8080
      PROGLOG_EXTERNAL_KAFKA_ADDR: 0.0.0.0:9094
      PROGLOG_ADVERTISE_EXTERNAL_KAFKA: 127.0.0.1:9092
      PROGLOG_EXTERNAL_GRPC_ADDR: 0.0.0.0:8403
      PROGLOG_ADVERTISE_EXTERNAL_GRPC: 127.0.0.1:8400
    ports:
      - 127.0.0.1:9092:9094
      - 127.0.0.1:8400:8403
      - 127.0.0.1:8080:8080
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, /proglog, info, --server, 127.0.0.1:8400]
      interval: 2s
      retries: 30
    read_only: true
    cap_drop: [ALL]
    security_opt: [no-new-privileges:true]
    stop_grace_period: 30s

volumes:
  data:
