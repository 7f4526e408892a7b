// During an upgrade, a client and the service have different versions. The service rejects what it does not know, and
// the client ignores it. No newer version exists yet, so these tests add to a request or to a recorded response.

import assert from "node:assert/strict";
import { createClient } from "tidegate-client";
import { test } from "vitest";
import { expectClientReads } from "./client-formats.ts";
import { startWith } from "./sample-service.ts";
import { readSample } from "./samples.ts";

const ANN = { policy: "fixed", key: "ann" };

const recordedResponses = () => readSample("client-calls").map(([, response]) => response);

test("the service rejects a field or a call of a newer client, and takes nothing", async (context) => {
  const { http, client } = await startWith(context);
  const calls = [
    { method: "check", body: { ...ANN, discount: 1 } },
    { method: "transfer", body: ANN },
  ];

  const { text } = await http("POST", "/v1/batch", { calls });

  assert.match(text, /"status":400.*unknown field \\"discount.*"status":400.*transfer/);
  assert.equal((await client.usage(ANN)).limits[0]!.used, 0);
});

test("the client ignores new fields of an answer", async () => {
  const responses = recordedResponses();

  await expectClientReads(
    responses.map((text) => text.replaceAll('"result":', '"new":1,"result":')),
  );
});

test("the client warns about policies that it cannot read", async () => {
  const responses = recordedResponses();
  const codes: string[] = [];
  const client = createClient({
    url: "http://service",
    timeout: "1m",
    onServiceFailure: "local",
    fetch: async () => new Response(responses[0]!.replaceAll("sliding-window", "new")),
    telemetry: { onWarning: ({ code }) => void codes.push(code) },
  });

  const decision = await client.check({ policy: "bucket", key: "ann", cost: 3 });

  assert.equal(decision.remaining, 7, "the recorded answer: 10 less 3");
  assert.deepEqual(codes, ["TIDEGATE_CLIENT_OUTDATED"]);
  await client.close();
});
