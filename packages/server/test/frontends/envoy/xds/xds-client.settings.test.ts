// With xDS, the service subscribes to a server that streams its limits. Each becomes a policy, such as "edge.user".
// These tests cover how they go together with the service's own file. exchange() sends a version of the limits, and
// waits for its acknowledgement. ask() returns the code and the remaining units of a descriptor, such as "OK 4".

import assert from "node:assert/strict";
import { join } from "node:path";
import { AS_ADMIN } from "tidegate-test-support/admin-token";
import { test } from "vitest";
import { createConfiguration } from "../../../../src/configuration.ts";
import { openXdsStream } from "../../../../src/frontends/envoy/xds/xds-stream.ts";
import { runHere } from "../../../cli/support.ts";
import { createManualTimers, until } from "../../../service-support.ts";
import { writeFiles } from "../support.ts";
import { edge, NO_LIMITS, rule, SILENCE_MS, subscribe } from "./scripted-server.ts";

/** A policy for the service's own file. An answer of "OK 76" shows that it has decided. */
const FILE_POLICY = { limits: [{ algorithm: "token-bucket", capacity: 77, refill: "1/1d" }] };

test("a reload keeps the limits of xDS, and the file's policies and domains go first", async (context) => {
  const envoySettings = { fileDefaults: { shadow: true } };
  const { server, xds, firstEnvoy, reload, ask, warnings, timers } = await subscribe(context, {
    envoySettings,
  });
  const limits = edge(rule("user", 5), rule("bot", 0));
  await server.exchange("1", limits);

  await reload({ envoy: firstEnvoy, policies: { "edge.user": FILE_POLICY } });
  assert.equal(await ask("user=ann"), "OK 76");
  assert.equal(await ask("bot=1"), "OK 0");
  assert.equal(server.streams.length, 1);

  // A new node id needs a new stream. The file now defines the domain "edge" itself.
  const domains = { edge: { descriptors: [{ key: "team", policy: "own" }] } };
  const envoy = { domains, xds: { ...xds, nodeId: "other" } };
  await server.requestAfter(() => reload({ envoy, policies: { own: FILE_POLICY } }));
  await until(() => server.streams[0]!.stream.closed);
  timers.advance(SILENCE_MS);
  assert.match(
    warnings().join(),
    /^The last limits from xDS still apply, and may be stale: .*"other"/,
  );

  await server.exchange("1", limits);
  assert.equal(await ask("user=ann"), "no limit");
  assert.equal(await ask("team=a"), "OK 76");
  assert.match(warnings().join(), /the domain "edge" from xDS is skipped/);
});

test("limits of xDS end when the file no longer names the server", async (context) => {
  const { server, reload, ask } = await subscribe(context, {
    sections: { policies: { own: FILE_POLICY } },
  });
  await server.exchange("1", edge(rule("user", 5)));

  await reload({ envoy: {} });

  assert.equal(await ask("user=ann"), "no limit");
  await until(() => server.streams[0]!.stream.closed);
});

test("a block on a policy of xDS outlasts its updates", async (context) => {
  const { server, ask, admin } = await subscribe(context);
  assert.equal((await fetch(`${admin}/status`, { headers: AS_ADMIN })).status, 200);
  await server.exchange("1", edge(rule("user", 5)));

  const response = await fetch(`${admin}/policies/edge.user/overrides`, {
    method: "PUT",
    headers: { ...AS_ADMIN, "content-type": "application/json" },
    body: JSON.stringify({ key: "ann", blocked: true, for: "1h", reason: "abuse" }),
  });
  assert.equal(response.status, 200, await response.text());

  await server.exchange("2", edge(rule("user", 9)));
  assert.equal(await ask("user=ann"), "OVER_LIMIT 0");
  assert.equal(await ask("user=bob"), "OK 8");

  const exported = await (
    await fetch(`${admin}/policies?format=yaml`, { headers: AS_ADMIN })
  ).text();
  assert.doesNotMatch(exported, /edge/, "a copy in the file would hide the next update");
});

test("old limits do not return when the file names a server again", async (context) => {
  const { server, xds, reload, ask } = await subscribe(context, {
    sections: { policies: { own: FILE_POLICY } },
  });
  await server.exchange("1", edge(rule("user", 5)));

  await reload({ envoy: {} });
  await reload({ envoy: { xds } });

  await assert.rejects(ask("user=ann"), NO_LIMITS);
});

test("a policy of the file that Envoy cannot enforce is reported", async (context) => {
  const limits = [{ algorithm: "concurrency", limit: 3, ttl: "1m" }];
  const policies = { "edge.user": { limits }, "edge.team": FILE_POLICY, jobs: { limits } };
  const { server, warnings } = await subscribe(context, { sections: { policies } });

  await server.exchange("1", edge(rule("user", 5), rule("team", 5)));

  assert.equal(warnings().length, 1);
  assert.match(
    warnings()[0]!,
    /^policies.edge.user replaces a policy from xDS, and must be a policy/,
  );
});

test("gossip can count the limits of xDS alone", async (context) => {
  const peers = { port: 0, members: ["127.0.0.1:1"], secret: "a secret of this test alone" };
  const { server, ask } = await subscribe(context, { sections: { coordination: "gossip", peers } });
  await server.exchange("1", edge(rule("user", 5)));
  assert.equal(await ask("user=ann"), "OK 4");
});

const UNREACHABLE = { url: "http://127.0.0.1:1", nodeId: "gateway" };

test("the checks of the file expect the policies of xDS", async () => {
  const create = (settings: object) =>
    createConfiguration({ envoy: { xds: UNREACHABLE }, ...settings });
  const store = "redis://127.0.0.1:1";

  // No policy of the file uses the store, but those of xDS will, unless all are local.
  await create({ store, policies: { own: { ...FILE_POLICY, coordination: "local" } } });
  await assert.rejects(create({ store, coordination: "local" }), /no policy would use it/);
  for (const settings of [
    { forwardAuth: { shop: { policy: "api", key: "ip" } } },
    { defaultPolicy: "api" },
  ]) {
    await assert.rejects(create(settings), /must be the name of a policy.*none in the file/);
  }
});

test("an invalid header for the xDS server is rejected without its value", async () => {
  const xds = { ...UNREACHABLE, headers: { authorization: "Bearer tökèn" } };

  await assert.rejects(createConfiguration({ envoy: { xds } }), /got 12 characters$/);
});

test("config check accepts permissions for policies that xDS may bring", async () => {
  const access = { anonymous: { permissions: "check", policies: "edge.*" } };
  const file = JSON.stringify({ envoy: { xds: UNREACHABLE }, access });
  const directory = writeFiles({ "tidegate.yaml": file });

  const { code, stdout, stderr } = await runHere(
    ["config", "check", "tidegate.yaml"],
    {},
    directory,
  );

  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stdout + stderr, /matches no policy/);
});

test("an empty file of the authority does not make the client trust others", async (context) => {
  const ca = join(writeFiles({ "ca.pem": "" }), "ca.pem");
  const xds = { url: "https://127.0.0.1:1", nodeId: "gateway", ca };
  const open = () => openXdsStream(xds, createManualTimers(), context.signal).close();
  assert.throws(open, { code: "ERR_OSSL_PEM_NO_START_LINE" });
});
