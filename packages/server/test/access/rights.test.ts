// Every call with every right, over HTTP and gRPC.

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { concurrency } from "tidegate";
import { type Grant, RIGHTS } from "../../src/access/caller.ts";
import { hashToken } from "../../src/access/token.ts";
import type { Configuration } from "../../src/configuration.ts";
import { LIMITER_ROUTES } from "../../src/doors/http/limiter-routes.ts";
import { POLICIES, PROTO_FILE, protobuf, startTestService } from "../service-support.ts";

const rate = (team: string) => ({ policy: `${team}-api`, key: "k" });
const jobs = (team: string) => ({ policy: `${team}-jobs`, key: "k", id: "permit" });
const batch = (team: string) => ({ requests: [rate("a"), rate(team)] });

/** By route: the method of gRPC, the right, and a request for the policy of a team. */
const CALLS = {
  check: ["CheckLimit", "check", rate],
  "check-all": ["CheckLimits", "check", batch],
  "check-every": ["CheckEvery", "check", batch],
  status: ["GetStatus", "check", rate],
  reserve: ["Reserve", "hold", rate],
  settle: ["Settle", "hold", (team: string) => ({ ...rate(team), id: "r", actual: 1 })],
  refund: ["Refund", "hold", rate],
  acquire: ["Acquire", "hold", jobs],
  release: ["Release", "hold", jobs],
  extend: ["Extend", "hold", jobs],
} as const;
type Route = keyof typeof CALLS;

/** The token of each caller is its name. */
const GRANTS: Record<string, Grant> = {
  ...Object.fromEntries(RIGHTS.map((right) => [right, { rights: [right] }])),
  "team-a": { rights: RIGHTS, policies: ["a-*"] },
  "team-b": { rights: RIGHTS, policies: ["b-api"] },
};
const callers = Object.fromEntries(
  Object.entries(GRANTS).map(([name, grant]) => [name, { ...grant, tokenHash: [hashToken(name)] }]),
);
const permits = { limits: [concurrency({ limit: 100, ttl: "1h" })] };
const policies = {
  "a-api": POLICIES.api!,
  "b-api": POLICIES.api!,
  "a-jobs": permits,
  "b-jobs": permits,
};
const HTTP_STATUS: Record<number, number> = { 5: 404, 7: 403, 16: 401 };

interface Answer {
  readonly status: number;
  readonly detail?: string;
  readonly remaining?: number;
}

async function start(context: TestContext, door: string, overrides: Partial<Configuration> = {}) {
  const { http, grpc } = await startTestService(context, {
    policies,
    access: { callers },
    ...overrides,
  });
  return async (token: string | undefined, route: Route, request: object): Promise<Answer> => {
    const headers = token === undefined ? {} : { authorization: `Bearer ${token}` };
    if (door === "gRPC") {
      return grpc.call(CALLS[route][0], request, headers).then(
        (response) => ({ ...response, status: 200 }),
        ({ code, details }) => ({ status: HTTP_STATUS[code] ?? code, detail: details }),
      );
    }
    const { status, json } = await (route === "status"
      ? http("GET", `/v1/status?${new URLSearchParams({ ...request })}`, undefined, { headers })
      : http("POST", `/v1/${route}`, request, { headers }));
    return { ...(json as object), status };
  };
}

test("the table has every route and every method", () => {
  assert.deepEqual(Object.keys(CALLS), Object.keys(LIMITER_ROUTES));
  const { methods } = protobuf.loadSync(PROTO_FILE).lookupService("RateLimiter");
  assert.deepEqual(
    Object.values(CALLS)
      .map(([name]) => name)
      .sort(),
    Object.keys(methods).sort(),
  );
});

for (const door of ["HTTP", "gRPC"]) {
  for (const [route, [, needed, requestOf]] of Object.entries(CALLS)) {
    test(`${door}: ${route} needs the right "${needed}" for its policy`, async (context) => {
      const send = await start(context, door);
      const rows = [
        ...RIGHTS.map((right) => [right, "a", right === needed ? 200 : 403] as const),
        ["team-a", "a", 200],
        [undefined, "a", 401],
        ["team-c", "a", 401],
        [hashToken("team-a"), "a", 401],
        ["team-a", "b", 403],
      ] as const;
      for (const [token, team, expected] of rows) {
        const { status } = await send(token, route as Route, requestOf(team));
        assert.equal(status, expected, `${token} for team ${team}`);
      }
    });
  }

  test(`${door}: a rejected batch or refund changes no count`, async (context) => {
    const send = await start(context, door);
    await send("team-b", "check", rate("b"));
    await send("team-a", "refund", rate("b"));
    assert.equal((await send("team-b", "check", rate("b"))).remaining, 98);
    await send("team-a", "check-all", batch("b"));
    await send("team-a", "check-every", batch("b"));
    assert.equal((await send("team-a", "check", rate("a"))).remaining, 99);
  });

  test(`${door}: a check with an id needs "check", and settling it needs "hold"`, async (context) => {
    const send = await start(context, door);
    const request = { ...rate("a"), id: "1" };
    assert.equal((await send("check", "check", request)).status, 200);
    assert.equal((await send("check", "settle", { ...request, actual: 0 })).status, 403);
  });

  test(`${door}: a missing or unknown name needs the right for the default policy`, async (context) => {
    const send = await start(context, door, { defaultPolicy: "b-api" });
    for (const request of [{ key: "k" }, { policy: "a-unknown", key: "k" }]) {
      const { status, detail } = await send("team-a", "refund", request);
      assert.equal(status, 403);
      assert.match(detail!, /"team-a" lacks the right "hold" for the default policy/);
      assert.equal((await send("team-b", "refund", request)).status, 200);
    }
  });

  test(`${door}: errors do not show the policies of other teams`, async (context) => {
    const send = await start(context, door);
    const { status, detail } = await send("team-a", "check", { policy: "a-apo", key: "k" });
    assert.deepEqual([status, detail], [404, 'unknown policy "a-apo"']);
    assert.equal((await send("team-a", "check", rate("c"))).status, 403);
  });

  test(`${door}: every caller has the anonymous rights, except with a wrong token`, async (context) => {
    const anonymous: Grant = { rights: ["check"], policies: ["b-api"] };
    const send = await start(context, door, { access: { callers, anonymous } });
    assert.equal((await send(undefined, "check", rate("b"))).status, 200);
    assert.equal((await send("team-a", "check", rate("b"))).status, 200);
    assert.equal((await send("team-a", "refund", rate("b"))).status, 403);
    assert.equal((await send(undefined, "check", rate("a"))).status, 401);
    assert.equal((await send(undefined, "refund", rate("b"))).status, 401);
    assert.equal((await send("wrong", "check", rate("b"))).status, 401);
  });
}
