// Who may use the admin API, and what happens when the callers change. If the settings name no admin, a request needs
// the local token, wherever it comes from. Otherwise, it needs the token of one of those admins.

import assert from "node:assert/strict";
import type { IncomingMessage } from "node:http";
import { test } from "vitest";
import type { Logger } from "../../../control/src/base/logger.ts";
import { Access } from "../../src/access/access.ts";
import { CallerIndex } from "../../src/access/caller-index.ts";
import { hashToken } from "../../src/access/token.ts";
import type { ProblemError } from "../../src/base/problem.ts";
import type { Configuration } from "../../src/configuration.ts";
import { MetricRegistry } from "../../src/telemetry/metric-registry.ts";
import { createFakeLimiter, startFrontends } from "../frontend-support.ts";
import {
  createHttpClient,
  createLogLines,
  startTestService,
  TEST_CONFIGURATION,
} from "../service-support.ts";

const ACCESS: NonNullable<Configuration["access"]> = {
  callers: {
    ops: { tokenHash: [hashToken("ops")], permissions: ["admin"], policies: ["api"] },
    shop: { tokenHash: [hashToken("shop")], permissions: ["check", "hold"] },
  },
};
const BUDGET = { trust: () => undefined };
const WITHOUT_ACCESS = { host: "0.0.0.0" };
const WITH_ACCESS = { ...WITHOUT_ACCESS, access: ACCESS };
const WITHOUT_ADMIN = { ...WITHOUT_ACCESS, access: { callers: { shop: ACCESS.callers.shop! } } };
const AS_LOCAL = { authorization: "Bearer local-token" };
const CHECK = { policy: "api", key: "k" };
const GRPC_UNAUTHENTICATED = 16;

interface AdminRequest {
  readonly settings: typeof WITHOUT_ACCESS;
  /** By default, 127.0.0.1. */
  readonly remoteAddress?: string;
  readonly headers: Record<string, string>;
  /** The name of the caller that is let in, or the status of the rejection. */
  readonly expected: string | number;
}

const ADMIN_REQUESTS: readonly AdminRequest[] = [
  // A request from this machine may be that of a proxy, which need not add any header.
  { settings: WITHOUT_ACCESS, headers: {}, expected: 401 },
  {
    settings: WITHOUT_ACCESS,
    remoteAddress: "::1",
    headers: { host: "[::1]:8082" },
    expected: 401,
  },
  { settings: WITHOUT_ACCESS, headers: { "sec-fetch-site": "same-origin" }, expected: 401 },
  { settings: WITHOUT_ACCESS, headers: { authorization: "Bearer ops" }, expected: 401 },
  { settings: WITHOUT_ACCESS, headers: { authorization: "Bearer " }, expected: 401 },
  {
    settings: WITHOUT_ACCESS,
    headers: { origin: "null", authorization: "Bearer any" },
    expected: 401,
  },

  // The local token works from anywhere, until the settings name an admin.
  { settings: WITHOUT_ACCESS, headers: AS_LOCAL, expected: "local" },
  {
    settings: WITHOUT_ACCESS,
    remoteAddress: "10.0.0.1",
    headers: { ...AS_LOCAL, via: "1.1 proxy" },
    expected: "local",
  },
  { settings: WITHOUT_ADMIN, headers: AS_LOCAL, expected: "local" },
  { settings: WITHOUT_ADMIN, headers: { authorization: "Bearer shop" }, expected: 403 },
  { settings: WITH_ACCESS, headers: AS_LOCAL, expected: 401 },

  // With an admin, only the listed tokens count.
  { settings: WITH_ACCESS, headers: {}, expected: 401 },
  { settings: WITH_ACCESS, headers: { authorization: "Basic ops" }, expected: 401 },
  { settings: WITH_ACCESS, headers: { authorization: "Bearer shop" }, expected: 403 },
  {
    settings: WITH_ACCESS,
    remoteAddress: "10.0.0.1",
    headers: { authorization: "bearer ops", via: "1.1 proxy", origin: "https://example.org" },
    expected: "ops",
  },
];

const contextWith = (logger: Logger) =>
  ({ logger, budget: BUDGET, metrics: new MetricRegistry() }) as never;

for (const { settings, remoteAddress = "127.0.0.1", headers, expected } of ADMIN_REQUESTS) {
  const kind =
    settings === WITHOUT_ACCESS
      ? "without access"
      : settings === WITH_ACCESS
        ? "with access"
        : "without an admin";
  test(`admin ${kind}, from ${remoteAddress} with ${JSON.stringify(headers)}: ${expected}`, () => {
    const access = new Access(
      { ...TEST_CONFIGURATION, ...settings },
      createFakeLimiter(),
      contextWith(createLogLines()),
      () => "local-token",
    );
    const request = { socket: { remoteAddress }, headers: { host: "localhost:8082", ...headers } };
    const admin = () => access.admin(request as IncomingMessage);

    if (typeof expected === "number") {
      assert.throws(admin, ({ details }: ProblemError) => details.status === expected);
    } else {
      assert.equal(admin().name, expected);
      // "ops" is an admin of one policy only.
      assert.equal(admin().may("admin"), expected === "local");
    }
  });
}

const MUTUAL_TLS = { clientCa: "ca.pem", clientCertificate: "required" } as const;
const OPTIONAL_TLS = { ...MUTUAL_TLS, clientCertificate: "optional" } as const;

for (const [settings, mayRefund] of [
  [{ host: "127.0.0.1" }, true],
  [{ host: "::" }, false],
  [{ host: "10.0.0.1" }, false],
  [{ host: "::", access: { callers: ACCESS.callers, isDefault: true } }, false],
  [{ host: "::", tls: MUTUAL_TLS }, true],
  [{ host: "::", tls: OPTIONAL_TLS }, false],
] as const) {
  test(`a caller without a token ${mayRefund ? "may" : "may not"} refund with ${JSON.stringify(settings)}`, () => {
    const configuration = { ...TEST_CONFIGURATION, ...settings };
    const { anonymous } = new CallerIndex(configuration, configuration, () => "");

    assert.equal(anonymous.may("hold"), mayRefund);
    assert.equal(anonymous.may("reserve"), true);
  });
}

test("if `access` names no callers, a token for a backend is ignored, as without `access`", () => {
  const access = { anonymous: { permissions: ["check" as const] }, callers: {} };
  const settings = { ...TEST_CONFIGURATION, host: "::", access };
  assert.equal(new CallerIndex(settings, settings, () => "").isOpen, true);
});

test("a reloaded `host` allows no refunds, because the ports stay as they are", () => {
  const settings = { ...TEST_CONFIGURATION, ...WITHOUT_ACCESS };
  const access = new Access(settings, createFakeLimiter(), contextWith(createLogLines()));

  access.update(TEST_CONFIGURATION);

  assert.equal(access.identify({} as never, {}).may("hold"), false);
});

test("a revoked token fails at once on an open gRPC connection", async (context) => {
  const { access, grpc } = await startFrontends(context);
  const check = () => grpc.call("CheckLimit", CHECK, { authorization: "Bearer shop" });

  access.update(WITH_ACCESS);
  for (let count = 0; count < 3; count += 1) await check();

  access.update({ ...WITHOUT_ACCESS, access: { callers: {} } });
  await assert.rejects(check(), { code: GRPC_UNAUTHENTICATED });
});

test("a rejected call is counted, and its token appears nowhere", async (context) => {
  const { http, service, log } = await startTestService(context, { access: ACCESS });

  const answer = await http("POST", "/v1/check", CHECK, {
    headers: { authorization: "Bearer hunter2" },
  });

  assert.equal(answer.headers["www-authenticate"], 'Bearer realm="tidegate"');
  const { text } = await createHttpClient(service.addresses.admin.port)("GET", "/metrics");
  assert.match(text, /^rate_limiter_access_rejected_total\{reason="unauthenticated"\} 1$/m);
  assert.doesNotMatch(JSON.stringify([answer, text, log.lines]), /hunter2/);
});

test("without access, a check ignores an unknown token, and the local token may refund", async (context) => {
  const { http, service, log } = await startTestService(context, WITHOUT_ACCESS);
  const send = async (path: string, token?: string) =>
    (await http("POST", path, CHECK, { headers: { authorization: `Bearer ${token}` } })).status;

  assert.equal(await send("/v1/check", "for-a-backend"), 200);
  assert.equal(await send("/v1/refund", "for-a-backend"), 401);
  assert.equal(await send("/v1/refund", service.adminToken), 200);
  assert.ok(!JSON.stringify(log.lines).includes(service.adminToken!));
});
