#!/usr/bin/env bash
# opentelemetry-exporter-otlp-proto-grpc 1.46.2: the wait in a gRPC status is ignored.
#
# A server throttles an export with RESOURCE_EXHAUSTED, and a RetryInfo of four seconds in the details of its status, as
# OTLP specifies. One expects the retry after four seconds, but it comes after one. The exporter reads a RetryInfo only
# from a trailer of its own, google.rpc.retryinfo-bin.
# Remedy: send both trailers.
# Seen on 2027-01-01, with the status and with that trailer: early waited.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
python3 -m venv env
env/bin/pip install --quiet --disable-pip-version-check opentelemetry-exporter-otlp-proto-grpc==1.46.2
cat >app.py <<'END'
import logging, time
from concurrent.futures import ThreadPoolExecutor
import grpc
from google.rpc import error_details_pb2, status_pb2
from opentelemetry.exporter.otlp.proto.grpc.trace_exporter import OTLPSpanExporter

logging.disable()
info = error_details_pb2.RetryInfo(retry_delay={"seconds": 4})
status = status_pb2.Status(code=8, message="slow down")
status.details.add().Pack(info)

def retry_with(trailer, message):
    times = []
    def export(request, context):
        times.append(time.monotonic())
        if len(times) == 1:
            context.set_trailing_metadata([(trailer, message.SerializeToString())])
            context.abort(grpc.StatusCode.RESOURCE_EXHAUSTED, status.message)
        return b""
    methods = {"Export": grpc.unary_unary_rpc_method_handler(export)}
    service = grpc.method_handlers_generic_handler("opentelemetry.proto.collector.trace.v1.TraceService", methods)
    server = grpc.server(ThreadPoolExecutor(), [service])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    OTLPSpanExporter(f"127.0.0.1:{port}", insecure=True).export([])
    server.stop(0)
    return "waited" if times[1] - times[0] >= 4 else "early"

print(retry_with("grpc-status-details-bin", status), retry_with("google.rpc.retryinfo-bin", info))
END
seen=$(env/bin/python app.py)
if [[ $seen != "early waited" ]]; then
  echo "Changed. The retry with the status and with the trailer: $seen"
  exit 1
fi
echo "Still so. The retry with the status and with the trailer: $seen"
