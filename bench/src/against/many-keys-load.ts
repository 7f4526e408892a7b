// Sends gRPC calls over many keys, in a process of its own. Arguments: the port, and the number of keys. It checks each
// key once before it reports that it is ready.

import { createHistogram } from "node:perf_hooks";
import { GrpcClient } from "../grpc/client.ts";
import {
  CHECK_LIMIT_PATH,
  CHECK_LIMITS_PATH,
  encodeBatch,
  encodeCheck,
  isAllowed,
  isLastAllowed,
} from "../grpc/messages.ts";
import { answerMeasurements } from "../process/answer.ts";
import { closedLoop } from "../process/load.ts";
import { AMPLE } from "../service/limits.ts";

const IN_FLIGHT = 128;
const BATCH = 100;
/** A prime, so that the calls visit each key once in a round, and not in the order of the service's memory. */
const STRIDE = 7_919;
const port = Number(process.argv[2]);
const keys = Number(process.argv[3]);
const keyAt = (index: number) => `user:${10_000_000 + index}`;

const filler = new GrpcClient({ port, path: CHECK_LIMITS_PATH });
for (let first = 0; first < keys; first += BATCH) {
  const batch = Array.from({ length: BATCH }, (_, index) => keyAt(first + index));
  const response = await filler.call(encodeBatch(AMPLE.name, batch));
  if (!isLastAllowed(response)) throw new Error(`${batch.at(-1)} was denied`);
}
filler.close();

const clients = [1, 2, 3, 4].map(() => new GrpcClient({ port, path: CHECK_LIMIT_PATH }));
const latenciesUs = createHistogram();
let sent = 0;

async function send(): Promise<void> {
  sent += 1;
  const key = keyAt((sent * STRIDE) % keys);
  const startMs = performance.now();
  const decision = await clients[sent % clients.length]!.call(encodeCheck(AMPLE.name, key));
  latenciesUs.record(Math.ceil(1_000 * (performance.now() - startMs)));
  if (!isAllowed(decision)) throw new Error(`${key} was denied`);
}

answerMeasurements(async ({ sliceMs, isWarmUp }) => {
  await closedLoop(send, IN_FLIGHT, sliceMs as number);
  if (isWarmUp) latenciesUs.reset();
  return { p99Ms: latenciesUs.percentile(99) / 1_000 };
});
