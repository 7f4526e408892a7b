// Envoy's ShouldRateLimit when something is wrong: no rule matches, the store is down, the request is too large, or its
// token is refused. ask() returns the code and the remaining units of each descriptor, such as "OK 2, OVER_LIMIT 0". A
// bare "OK" means that no limit was counted. A user has 3 units, and the user "bot" is blocked.

import assert from "node:assert/strict";
import { status } from "@grpc/grpc-js";
import { test } from "vitest";
import { hashToken } from "../../../src/access/token.ts";
import { createHttpClient } from "../../service-support.ts";
import { override, refund, serveEdge } from "./edge-service.ts";
import { requestOf } from "./support.ts";

const CALLERS = {
  envoy: { tokenHash: hashToken("secret"), permissions: ["check"], policies: ["user"] },
  ops: { tokenHash: hashToken("ops"), permissions: ["admin"] },
};

test("misses are answered, counted and logged", async (context) => {
  const { ask, call, log, service } = await serveEdge(context);
  const truncatedMessage = Buffer.from([0x12, 0x05]);

  assert.equal(await ask(override(50), "other=1"), "OK 2, OK");
  assert.equal((await call({ ...requestOf("user=bot"), domain: "egde" })).overallCode, "OK");
  assert.equal((await call(truncatedMessage)).overallCode, "OVER_LIMIT");

  // One miss of each kind: an ignored override, no rule, an unknown domain, and an error.
  const { text } = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
  assert.equal(text.match(/^rate_limiter_envoy_misses_total.* 1$/gm)?.length, 4);
  assert.match(text, /duration_seconds_count.*ShouldRateLimit.* 3$/m);
  assert.match(JSON.stringify(log.lines), /overridePolicy must be set.*egde.*cannot be decoded/);
});

test("thousands of descriptors are denied, even if no rule matches them", async (context) => {
  const { call } = await serveEdge(context);

  const tooMany = await call(requestOf(...Array(5_000).fill("other=1")));

  assert.equal(tooMany.overallCode, "OVER_LIMIT");
});

test("the policy answers if the store is down", async (context) => {
  const { ask } = await serveEdge(context, { store: "redis://127.0.0.1:1" });
  // The policy of users counts in memory, and that of teams denies.
  assert.equal(await ask("user=ann", refund("team=a")), "OK 2, OK");
  assert.equal(await ask("user=ann", "team=a"), "OK, OVER_LIMIT 0");
  assert.equal(await ask("user=ann"), "OK 1");
});

test("256 descriptors are decided as one, and a request with more is denied", async (context) => {
  const { ask, log } = await serveEdge(context);
  const users = Array.from({ length: 255 }, (_, index) => `user=${index}`);

  assert.match(await ask(...users, "user=bot"), /^(OK, ){255}OVER_LIMIT 0$/);
  assert.match(await ask(...users, "user=ann"), /^(OK 2, ){255}OK 2$/);
  assert.equal(await ask(...users, "user=ann", "user=bob"), "OVER_LIMIT");
  assert.match(JSON.stringify(log.lines), /descriptors must be at most 256 with a limit, got 257/);
});

test("a message that is too large is denied, because Envoy would allow after an error", {
  tags: "long",
}, async (context) => {
  const { ask, log } = await serveEdge(context);
  // 80 values of 58,000 bytes exceed the 4 MiB of a message.
  assert.equal(await ask(...Array(80).fill(`user=${"x".repeat(58_000)}`)), "OVER_LIMIT");
  assert.match(JSON.stringify(log.lines), /a message must have at most 4194304 bytes/);
  assert.equal(await ask("user=ann"), "OK 2");
});

test("a wrong token or permission is a gRPC error, and the dashboard shows it", async (context) => {
  const { call, log, service } = await serveEdge(context, { access: { callers: CALLERS } });

  await assert.rejects(call(requestOf("user=bot"), "wrong"), { code: status.UNAUTHENTICATED });
  await assert.rejects(call(requestOf("other=1")), { code: status.UNAUTHENTICATED });
  await assert.rejects(call(requestOf("user=ann", "team=a"), "secret"), {
    code: status.PERMISSION_DENIED,
  });

  const headers = { authorization: "Bearer ops" };
  const admin = createHttpClient(service.addresses.admin.port);
  const shown = /Envoy allows the request unless it has failure_mode_deny: The token is unknown/;
  assert.match((await admin("GET", "/admin/v1/status", undefined, { headers })).text, shown);
  assert.match(JSON.stringify(log.lines), shown);
});

test("a refund without the permission `hold` is left out, and the check beside it is decided", async (context) => {
  const { call } = await serveEdge(context, { access: { callers: CALLERS } });
  await call(requestOf("user=ann"), "secret");

  const { statuses } = await call(requestOf(refund("user=ann"), "user=ann"), "secret");

  assert.equal(statuses[1]!.limitRemaining, 3 - 2);
});

test("a wrong token is reported also if its message is too large to be read first", async (context) => {
  const { call, log } = await serveEdge(context, { access: { callers: {} } });

  await assert.rejects(call(requestOf(`user=${"a".repeat(100_000)}`), "wrong"), {
    code: status.UNAUTHENTICATED,
  });
  assert.match(JSON.stringify(log.lines), /a call from Envoy was rejected.*The token is unknown/);
});
