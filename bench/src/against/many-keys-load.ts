// Sends CheckLimit calls in a process of its own. Argument: the port. A measurement names the number of keys in use.

import { createHistogram } from "node:perf_hooks";
import { encodeHeaders, Http2Connection } from "../grpc/http2-connection.ts";
import { encodeCheck, framed } from "../grpc/messages.ts";
import { answerMeasurements } from "../process/answer.ts";
import { closedLoop } from "../process/load.ts";

const IN_FLIGHT = 128;
/** A prime, so that the calls visit each key once in a round, and not in the order of the service's memory. */
const STRIDE = 7_919;
const port = Number(process.argv[2]);
const connections = await Promise.all([1, 2, 3, 4].map(() => Http2Connection.open(port)));
const headers = encodeHeaders("/tidegate.v1.RateLimiter/CheckLimit");
let sent = 0;
/** Microseconds, of all calls after the filling. */
const latencies = createHistogram();

answerMeasurements(async ({ sliceMs, keys, fills }) => {
  const send = async () => {
    sent += 1;
    const index = (fills ? sent : sent * STRIDE) % (keys as number);
    const message = framed(encodeCheck("api", `user:${10_000_000 + index}`));
    const startMs = performance.now();
    await connections[sent % connections.length]!.call(headers, message);
    if (!fills) latencies.record(Math.ceil(1_000 * (performance.now() - startMs)));
  };
  return {
    perSecond: await closedLoop(send, IN_FLIGHT, sliceMs as number),
    sent,
    p99Ms: latencies.percentile(99) / 1_000,
  };
});
