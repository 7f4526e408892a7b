import assert from "node:assert/strict";
import { test } from "vitest";
import type { RedisCommands } from "../../../src/stores/redis/redis-commands.ts";
import { scanKeys } from "../../../src/stores/redis/scan-keys.ts";

/** Scans a Cluster whose client knows one server. That reports these slots before and after the scan. */
function scanCluster(...slotsByCall: string[]) {
  const send = async (_key: string, [name]: string[]) =>
    name === "SCAN"
      ? ["0", ["t:v3:{api:ada}"]]
      : `a1 127.0.0.1:1@2 myself,master - 0 0 1 connected ${slotsByCall.shift()}\n`;
  const commands: RedisCommands = { cluster: true, ordered: true, nodeOf: () => "first", send };
  return Array.fromAsync(scanKeys(commands, { prefix: "t", start: "api", mustBeComplete: true }));
}

test("a scan of a Cluster succeeds if its servers have kept all slots", async () => {
  assert.deepEqual(await scanCluster("0-16383", "0-16383"), [{ policy: "api", key: "ada" }]);
});

test("a search for plain keys takes what a proxy returns, but an export fails", async () => {
  const send = async () => ["0", ["t:v3:{api:ada}"], "0", []];
  const commands: RedisCommands = { cluster: false, ordered: true, send };
  const scan = (mustBeComplete: boolean) =>
    Array.fromAsync(scanKeys(commands, { prefix: "t", start: "api", mustBeComplete }));
  assert.deepEqual(await scan(false), [{ policy: "api", key: "ada" }]);
  await assert.rejects(scan(true), /a proxy, such as Envoy/);
});

test.for([
  ["is moving", ["0-16383 [7->-b2]"]],
  ["has moved meanwhile", ["0-16383", "0-6 8-16383"]],
  ["is on a server that the client has not seen yet", ["1-16383"]],
] as const)("it fails if a slot %s", async ([, slots]) => {
  await assert.rejects(scanCluster(...slots), /moving slots/);
});
