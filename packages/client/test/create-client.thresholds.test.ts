// A crossing on its way out of the service: over HTTP and gRPC, in the client, and in the log.

import assert from "node:assert/strict";
import { type Crossing, fixedWindow } from "tidegate";
import { test } from "vitest";
import { API, connect, serve } from "./support.ts";

test("each frontend reports a crossing, and the service logs it once", async (t) => {
  const limits = [fixedWindow({ name: "quota", limit: 100, window: "36500d" })];
  const policies = { api: { limits, thresholds: { quota: ["20%", "40%", "60%", "80%"] } } };
  const { url, http, grpc, log } = await serve(t, { policies });
  const hooked: Crossing[] = [];
  const client = connect(t, { url, telemetry: { onThreshold: (one) => void hooked.push(one) } });
  const crossingAt = (used: number) => ({
    ...API,
    limitName: "quota",
    threshold: used / 100,
    limit: 100,
    used,
    periodStart: "1970-01-01T00:00:00.000Z",
    periodEnd: "2069-12-07T00:00:00.000Z",
  });
  // Each call takes 20 units, and so crosses the next threshold.
  const request = { ...API, cost: 20 };

  const overHttp = (await http("POST", "/v1/check", request)).json as { crossed: Crossing[] };
  assert.deepEqual(overHttp.crossed, [crossingAt(20)]);

  const overGrpc = await grpc.call("CheckLimit", request);
  const { limitName, periodStart, periodEnd, ...same } = crossingAt(40);
  assert.deepEqual(overGrpc.crossed, [
    { ...same, limit_name: limitName, period_start: periodStart, period_end: periodEnd },
  ]);

  const decision = await client.check(request);
  assert.deepEqual(decision.crossed, [crossingAt(60)]);

  const settlement = await client.settle(await client.reserve(API), 20);
  assert.deepEqual(settlement.crossed, [crossingAt(80)]);

  assert.deepEqual(hooked, [crossingAt(60), crossingAt(80)]);
  const logged = log.lines
    .filter(({ message }) => message === "a key has reached a threshold")
    .map(({ fields }) => fields);
  assert.deepEqual(logged, [20, 40, 60, 80].map(crossingAt));
});
