// With `reusePort`, several processes listen on the same data ports, and the kernel picks one for each connection. So
// the configuration rejects whatever only one process can have: counts outside Redis, a file, a socket, or xDS.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createConfiguration } from "../../src/configuration.ts";
import { bucket } from "./admin/support.ts";

const api = { limits: bucket(1_000), timeout: "1s" };

const withOwnPolicy = (coordination: string) => ({
  policies: { api, own: { limits: bucket(1), coordination } },
});

for (const { settings, message } of [
  {
    settings: { store: "memory" },
    message: /reusePort cannot be true, because the policy api has coordination local/,
  },
  { settings: withOwnPolicy("local"), message: /policy own has/ },
  { settings: withOwnPolicy("gossip"), message: /coordination gossip, which/ },
  { settings: { ports: { admin: 0 } }, message: /ports.admin must be a fixed port/ },
  {
    settings: { log: { denials: { file: "a.jsonl" } } },
    message: /log.denials.file does not work with reusePort/,
  },
  { settings: { socket: "/tmp/a.sock" }, message: /socket does not work with reusePort/ },
  {
    settings: { envoy: { xds: { url: "http://a:1", nodeId: "a" } } },
    message: /envoy.xds does not work with reusePort/,
  },
] as const) {
  test(`reusePort is rejected: ${message.source}`, () => {
    const all = { reusePort: true, store: "redis://a:1", policies: { api }, ...settings };
    return assert.rejects(createConfiguration(all), message);
  });
}

test("reusePort allows a log of denials on standard output", async () => {
  const log = { denials: { file: "stdout" } };
  await createConfiguration({ reusePort: true, store: "redis://a:1", policies: { api }, log });
});
