// With the quota protocol, Envoy decides each request itself, and reports its usage by "bucket", a set of entries such
// as { name, user }. These reports must reach the traffic, the history, the log of denials and the metrics.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { hashCredential } from "../../../../src/frontends/credential-keys.ts";
import type { History } from "../../../../src/node/history-resources.ts";
import { accepted, load } from "../../../config/support.ts";
import { createHttpClient, startTestService } from "../../../service-support.ts";
import { startNode } from "../../admin/support.ts";
import { configure, connect, FREE_PORTS, fileOf } from "./support.ts";

test("reported requests are in the traffic, the history and the denials of a key", async (context) => {
  const node = await startNode(context, await configure());
  const envoy = connect(context, node.service);

  envoy.report({ name: "api", user: "ann" }, { allowed: 70, denied: 30 });
  envoy.report({ name: "api", user: "ann" }, { allowed: 70, denied: 30 });

  const totals = { allowed: 2 * 70, denied: 2 * 30, distinctKeys: 1 };
  await eventually(async () =>
    assert.partialDeepStrictEqual((await node.status()).traffic, [totals]),
  );

  const { policies } = await node.call<History>("GET", "/history");
  assert.partialDeepStrictEqual(policies, [{ ...totals, deniedBy: { "(quota)": 60 } }]);

  const { key } = policies[0]!.mostDenied[0]!;
  const { recent } = await node.explain({ policy: "api", key, from: "2020-01-01T00:00Z" });
  assert.match(recent!.summary, /^60 requests were denied because an Envoy had no quota left/);
});

test("the log of denials has the counts that Envoy reports", async (context) => {
  const denials = { file: `${temporaryFolder("admin")}/denials.jsonl`, perSecond: 9 };
  const log = { level: "info", denials } as const;
  const { service } = await startTestService(context, await configure({ log }));

  connect(context, service).report({ name: "api", user: "ann" }, { allowed: 0, denied: 7 });

  await eventually(() => {
    const line = JSON.parse(readFileSync(denials.file, "utf8"));
    assert.partialDeepStrictEqual(line, { policy: "api", key: "ann", source: "quota", count: 7 });
  });
});

test("the order of its entries does not change a bucket; metrics count its requests", async (context) => {
  const { service } = await startTestService(context, await configure());
  const envoy = connect(context, service);

  envoy.report({ name: "api", user: "ann" }, { allowed: 3 });
  envoy.report({ user: "ann", name: "api" }, { allowed: 4 });

  await eventually(async () => {
    const { text } = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
    assert.match(text, /^rate_limiter_quota_requests_total\{policy="api",allowed="true"\} 7$/m);
    assert.match(text, /^rate_limiter_quota_buckets 1$/m);
  });
});

test("a bucket that is counted by a credential is recorded under its hash", async (context) => {
  const file = fileOf(undefined, "domain: edge, policy: api, key: api_key");
  const node = await startNode(context, { ...accepted(await load(file)), ...FREE_PORTS });
  const envoy = connect(context, node.service);
  await node.override({ key: hashCredential("hunter2"), blocked: true });

  await eventually(async () => {
    envoy.report({ api_key: "hunter2", user: "ann" }, { denied: 1 });
    assert.equal(envoy.actions.get("ann"), "DENY_ALL");
    assert.equal((await node.status()).traffic[0]!.mostDenied[0]!.key, hashCredential("hunter2"));
  });
});
