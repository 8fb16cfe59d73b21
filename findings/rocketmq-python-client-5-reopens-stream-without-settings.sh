#!/bin/sh
# Subject   the producer of RocketMQ's Python client (rocketmq-python-client)
# Versions  5.1.2
# Input     a proxy that ends the telemetry stream three seconds after the producer's start, as a
#           proxy does when it shuts down, and accepts every later one
# Seen      the producer opens another stream after five minutes, but sends nothing on it. Its
#           settings follow after another five:
#               minute 0: stream 1 opens
#               minute 0: settings on stream 1
#               minute 5: stream 2 opens
#               minute 10: settings on stream 2
# Matters   to whoever sends transactions: a proxy learns a producer's topics from its settings, so
#           this one gets no transaction check for up to ten minutes after a proxy's restart.
# Needs     Python 3.9, and eleven minutes
set -eu
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
export HOME="$PWD"

python3 -m venv venv
venv/bin/pip install -q rocketmq-python-client==5.1.2

cat >finding.py <<'PYTHON'
import itertools
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
from rocketmq import ClientConfiguration, Credentials, Producer
from rocketmq.grpc_protocol import service_pb2 as pb
from rocketmq.grpc_protocol import service_pb2_grpc as rpc
from rocketmq.grpc_protocol.definition_pb2 import Code

streams = itertools.count(1)
done = threading.Event()


def seen(what):
    print(f"minute {round((time.monotonic() - start) / 60)}: {what}", flush=True)


class Proxy(rpc.MessagingServiceServicer):
    def QueryRoute(self, request, context):
        response = pb.QueryRouteResponse()
        response.status.code = Code.OK
        queue = response.message_queues.add()
        queue.topic.name = request.topic.name
        queue.permission = 4
        queue.broker.name = "b"
        queue.broker.endpoints.CopyFrom(request.endpoints)
        return response

    def Heartbeat(self, request, context):
        response = pb.HeartbeatResponse()
        response.status.code = Code.OK
        return response

    def Telemetry(self, requests, context):
        stream = next(streams)
        seen(f"stream {stream} opens")
        next(requests)
        seen(f"settings on stream {stream}")
        response = pb.TelemetryCommand()
        response.status.code = Code.OK
        response.settings.publishing.max_body_size = 4194304
        response.settings.metric.on = False
        yield response
        if stream > 1:
            done.set()
        time.sleep(3)


server = grpc.server(ThreadPoolExecutor(10))
rpc.add_MessagingServiceServicer_to_server(Proxy(), server)
port = server.add_insecure_port("127.0.0.1:0")
server.start()
start = time.monotonic()
Producer(ClientConfiguration(f"127.0.0.1:{port}", Credentials()), ("T",)).startup()
done.wait(700)
os._exit(0)
PYTHON

venv/bin/python finding.py 2>/dev/null | tee seen

cat >expected <<'TEXT'
minute 0: stream 1 opens
minute 0: settings on stream 1
minute 5: stream 2 opens
minute 10: settings on stream 2
TEXT
diff expected seen && echo "As described."
