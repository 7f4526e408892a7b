// limitFetch follows the rules that GitHub and Discord document: each quota pauses only its own calls, in all
// processes, and GitHub's secondary limit pauses all.

import assert from "node:assert/strict";
import {
  type Cost,
  concurrency,
  createLimiter,
  type Limiter,
  type PolicyOptions,
  slidingLog,
} from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { eventually } from "tidegate-test-support/eventually";
import { onTestFinished, test, vi } from "vitest";

const KEY = { policy: "api", key: "us" } as const;
const LIMITS = [slidingLog({ limit: 100, window: "1m" }), concurrency({ limit: 20, ttl: "1m" })];

const reply = (status: number, headers: Record<string, unknown>, message = "") =>
  Response.json({ message }, { status, headers: headers as Record<string, string> });

const github = (resource: string, remaining: number) => ({
  "X-RateLimit-Resource": resource,
  "X-RateLimit-Remaining": remaining,
  "X-RateLimit-Reset": Date.now() / 1_000 + 1_800,
});

const discord = (bucket: string, remaining: number) => ({
  "X-RateLimit-Bucket": bucket,
  "X-RateLimit-Remaining": remaining,
  "X-RateLimit-Reset-After": "5.000",
});

/** `call` returns "sent", or the seconds for which the call would have had to wait. */
function setUp(limits: PolicyOptions["limits"] = LIMITS, cost: Cost = 1) {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2026, 9, 21) });
  const limiter = createLimiter({ policies: { api: { limits } } });
  onTestFinished(() => limiter.close());

  // limitFetch keeps its state for each limiter object. A new object on the same counts acts as another process.
  const startProcess = (own: Limiter<"api"> = Object.create(limiter)) =>
    async function call(route: string, answer = reply(200, {})) {
      const [method = "", path] = route.split(" ");
      const fetch = async () => answer;
      const limited = limitFetch({ limiter: own, ...KEY, cost, fetch, retries: 0, maxWait: 0 });
      const response = await limited(`https://api.example.com${path}`, { method });
      const { message } = (await response.json()) as { message: string };
      return message.startsWith("Tidegate") ? Number(response.headers.get("Retry-After")) : "sent";
    };
  return { limiter, call: startProcess(limiter), startProcess };
}

const GITHUB_ROUTES = {
  core: "GET /repos/acme/shop/issues/7",
  graphql: "POST /graphql",
  search: "GET /search/issues?q=bug",
  code_search: "GET /api/v3/search/code?q=bug",
};

for (const [usedUp, firstRoute] of Object.entries(GITHUB_ROUTES)) {
  test.for([200, 403, 429])(`GitHub's ${usedUp} pauses alone after a %i`, async (status) => {
    const { call, startProcess } = setUp();
    await call(firstRoute, reply(status, github(usedUp, 0), "API rate limit exceeded"));

    for (const [resource, route] of Object.entries(GITHUB_ROUTES)) {
      const expected = resource === usedUp ? 1_800 : "sent";
      assert.equal(await call(route, reply(200, github(resource, 9))), expected);
      assert.equal(await startProcess()(route), expected);
    }
    assert.equal(await startProcess()("GET /user"), usedUp === "core" ? 1_800 : "sent");
  });
}

test("a rare resource of GitHub pauses its route, and not the core", async () => {
  const { call, startProcess } = setUp();
  await call("GET /orgs/acme/audit-log", reply(200, github("audit_log", 0)));

  assert.equal(await startProcess()("GET /orgs/acme/audit-log?page=2"), 1_800);
  assert.equal(await call("GET /user"), "sent");
});

const SECONDARY = "You have exceeded a secondary rate limit.";
const SECONDARY_CASES = [
  ["a 403 that only its body explains", () => reply(403, github("core", 9), SECONDARY), 60],
  ["such a 403 without a quota", () => reply(403, { "X-GitHub-Request-Id": 1 }, SECONDARY), 60],
  ["a 429 without a time", () => reply(429, github("core", 9)), 60],
  ["a 403 with a time", () => reply(403, { ...github("core", 9), "Retry-After": 20 }), 20],
  ["a missing permission", () => reply(403, github("core", 9), "Not accessible"), "sent"],
] as const;

test.for(SECONDARY_CASES)("GitHub's secondary limit: %s", async ([, respond, expected]) => {
  const { call, startProcess } = setUp();
  assert.equal(await call(GITHUB_ROUTES.core, respond()), "sent");

  assert.equal(await startProcess()(GITHUB_ROUTES.graphql), expected);
});

test("the pause doubles while the secondary limit goes on", async () => {
  const { call } = setUp();
  for (const seconds of [60, 120, 240]) {
    await call(GITHUB_ROUTES.core, reply(403, github("core", 9), SECONDARY));
    assert.equal(await call(GITHUB_ROUTES.core), seconds);
    vi.setSystemTime(Date.now() + 1_000 * seconds + 1);
  }
});

test("a bucket of Discord pauses its routes, in one channel", async () => {
  const { call, startProcess } = setUp();
  await call("PATCH /api/v10/channels/9/messages/1", reply(200, discord("edits", 4)));
  await call("DELETE /api/v10/channels/1/messages/2", reply(200, discord("edits", 0)));

  assert.equal(await startProcess()("DELETE /api/v10/channels/1/messages/3"), 5);
  assert.equal(await call("PATCH /api/v10/channels/1/messages/3"), 5);
  assert.equal(await call("DELETE /api/v10/channels/2/messages/3"), "sent");
  assert.equal(await call("POST /api/v10/channels/1/messages"), "sent");
});

test.for([
  [{ "X-RateLimit-Scope": "shared" }, "sent"],
  [{ "X-RateLimit-Scope": "global" }, 9],
  [{ "X-RateLimit-Global": "true" }, 9],
] as const)("Discord's 429 with %o pauses other routes: %s", async ([scope, expected]) => {
  const { call } = setUp();
  const headers = { ...discord("posts", 4), ...scope, "Retry-After": 9 };
  await call("POST /api/channels/1/messages", reply(429, headers));

  assert.equal(await call("POST /api/channels/1/messages"), 9);
  assert.equal(await call("GET /api/guilds/3"), expected);
});

test("each webhook has its own pause, and its token does not reach the store", async () => {
  const { limiter, call } = setUp();
  const block = vi.spyOn(limiter, "block");
  await call("POST /api/webhooks/1/secret", reply(200, discord("hooks", 0)));

  assert.equal(await call("POST /api/webhooks/1/secret"), 5);
  assert.equal(await call("POST /api/webhooks/1/other"), "sent");
  assert.doesNotMatch(JSON.stringify(block.mock.calls), /secret/);
});

test("a paused call takes no units, also under a policy that has only named units", async () => {
  const limits = [slidingLog({ limit: 100, window: "1m", unit: "points" })];
  const { limiter, call } = setUp(limits, { points: 5 });
  await call(GITHUB_ROUTES.graphql, reply(200, github("graphql", 0)));

  assert.equal(await call(GITHUB_ROUTES.graphql), 1_800);
  assert.equal((await limiter.usage(KEY)).limits[0]!.used, 5);
});

test("a call waits for its quota, while others pass it", async () => {
  const limiter = createLimiter({
    policies: { api: { limits: [concurrency({ limit: 1, ttl: "1m" })] } },
  });
  onTestFinished(() => limiter.close());
  const paths: string[] = [];
  const fetch = async (url: string) => {
    paths.push(new URL(url).pathname);
    const remaining = paths.length === 1 ? 0 : 4;
    return reply(200, { ...discord("posts", remaining), "X-RateLimit-Reset-After": "0.5" });
  };

  const limited = limitFetch({ limiter, ...KEY, fetch });
  const post = async (channel: number) =>
    (await limited(`https://api.example.com/channels/${channel}`)).text();
  await Promise.all([post(1), post(1), post(2)]);

  assert.deepEqual(paths, ["/channels/1", "/channels/2", "/channels/1"]);
});

test("the calls of a route keep their order through several pauses", async () => {
  const limits = [concurrency({ limit: 1, ttl: "1m" })];
  const limiter = createLimiter({ policies: { api: { limits } } });
  onTestFinished(() => limiter.close());
  const bodies: string[] = [];
  const fetch = async (_url: string, { body }: { body: string }) => {
    const remaining = (5 - (bodies.push(body) % 5)) % 5;
    return reply(200, { ...discord("posts", remaining), "X-RateLimit-Reset-After": "0.003" });
  };

  const limited = limitFetch({ limiter, ...KEY, fetch });
  const messages = Array.from({ length: 60 }, (_, index) => `${index}`);
  const post = async (body: string) =>
    (await limited("https://api.example.com/channels/1", { method: "POST", body })).text();
  await Promise.all(messages.map(post));

  assert.deepEqual(bodies, messages);
});

test("the calls of a paused quota take no turn", async () => {
  const { limiter, call } = setUp();
  await call(GITHUB_ROUTES.graphql, reply(200, github("graphql", 0)));
  const schedule = vi.spyOn(limiter, "schedule");

  assert.equal(await call(GITHUB_ROUTES.graphql), 1_800);
  assert.equal(schedule.mock.calls.length, 0);
});

test("the secondary limit pauses for a minute, however many calls are in flight", async () => {
  const { limiter, call } = setUp();
  const hanging = Promise.withResolvers<Response>();
  const fetch = vi.fn(() => hanging.promise);
  const limited = limitFetch({ limiter, ...KEY, fetch });
  const inFlight = Array.from({ length: 10 }, () => limited("https://api.example.com/user"));
  await eventually(() => assert.equal(fetch.mock.calls.length, 10));

  await call(GITHUB_ROUTES.core, reply(403, github("core", 5), SECONDARY));
  assert.equal(await call(GITHUB_ROUTES.graphql), 60);

  hanging.resolve(new Response(null, { status: 204 }));
  await Promise.all(inFlight);
});
