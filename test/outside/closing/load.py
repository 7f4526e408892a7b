"""Sends one call again and again with grpcio, until its input ends. See runProgram in loads.ts."""

import sys
import threading
import time

import grpc

CALLERS = 30
INTERVAL_SECONDS = 0.01

addresses, method, request_hex = sys.argv[1:]
send = grpc.insecure_channel(f"ipv4:{addresses}").unary_unary(method)
done = threading.Event()


def call_until_done():
    while not done.is_set():
        next_call = time.monotonic() + INTERVAL_SECONDS
        try:
            send(bytes.fromhex(request_hex))
            sys.stdout.write("ok\n")
        except grpc.RpcError as error:
            sys.stdout.write(f"{error.code().name}: {error.details()!r}\n")
        time.sleep(max(0, next_call - time.monotonic()))


for _ in range(CALLERS):
    threading.Thread(target=call_until_done).start()
    time.sleep(INTERVAL_SECONDS / CALLERS)

sys.stdin.read()
done.set()
