"""Checks one request over gRPC: python3 check.py HOST:PORT. See docs/start/service.md."""

import sys

import grpc
from tidegate.v1.rate_limiter_pb2 import CheckLimitRequest
from tidegate.v1.rate_limiter_pb2_grpc import RateLimiterStub

limiter = RateLimiterStub(grpc.insecure_channel(sys.argv[1]))
decision = limiter.CheckLimit(CheckLimitRequest(policy="login", key="ada"), timeout=5)
if decision.allowed:
    print(f"allowed, {decision.remaining} left")
elif decision.HasField("retry_after_ms"):
    print(f"denied, retry in {decision.retry_after_ms} ms")
else:
    print("denied, retrying will not help")
