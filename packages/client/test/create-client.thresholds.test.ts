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
  const at = (used: number) => ({
    ...API,
    limitName: "quota",
    threshold: used / 100,
    limit: 100,
    used,
    periodStart: "1970-01-01T00:00:00.000Z",
    periodEnd: "2069-12-07T00:00:00.000Z",
  });
  const asked = { ...API, cost: 20 };

  assert.deepEqual(((await http("POST", "/v1/check", asked)).json as { crossed: [] }).crossed, [
    at(20),
  ]);
  const { limitName, periodStart, periodEnd, ...same } = at(40);
  assert.deepEqual((await grpc.call("CheckLimit", asked)).crossed, [
    { ...same, limit_name: limitName, period_start: periodStart, period_end: periodEnd },
  ]);
  assert.deepEqual((await client.check(asked)).crossed, [at(60)]);
  assert.deepEqual((await client.settle(await client.reserve(API), 20)).crossed, [at(80)]);

  assert.deepEqual(hooked, [at(60), at(80)]);
  assert.deepEqual(
    log.lines
      .filter(({ message }) => message === "a key has reached a threshold")
      .map(({ fields }) => fields),
    [20, 40, 60, 80].map(at),
  );
});
