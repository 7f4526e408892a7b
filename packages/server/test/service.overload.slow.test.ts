// A flood from one key must not look like an outage of the store, or the failure policy would decide in place of the
// limit. The service sheds the calls that it cannot serve in time instead. The store here is "paced": it answers only
// while the test advances virtual time. The numbers of the traps are those of the table in test/README.md.
// Needs its own process: it replaces the system timer.

import assert from "node:assert/strict";
import { type Decision, fixedWindow, type PolicyOptions } from "tidegate";
import { systemTimer } from "tidegate/internal";
import { createClient } from "tidegate-client";
import {
  assertFloodIsLimited,
  createPacedStore,
  FLOOD_LIMIT,
  FLOODER,
} from "tidegate-test-support/flood";
import { freePort } from "tidegate-test-support/free-port";
import { type TestContext, test } from "vitest";
import { systemTimers } from "../../control/src/base/timers.ts";
import { settled } from "../../tidegate/test/support/manual-timer.ts";
import { FLOOD_CLIENTS } from "./frontends/flood-clients.ts";
import {
  createAdminClient,
  createManualTimers,
  startTestService,
  until,
} from "./service-support.ts";
import { readSeries } from "./telemetry/read-series.ts";

type PacedStore = ReturnType<typeof createPacedStore>;

const CENTURY = "36500d";
const limits = [fixedWindow({ limit: FLOOD_LIMIT, window: CENTURY })];

/** Starts a service with all frontends, whose store and timeouts run on virtual time. */
async function start(context: TestContext, options: Partial<PolicyOptions>, timers = systemTimers) {
  const paced = createPacedStore();
  const gossip = options.coordination === "gossip" ? await gossipAlone() : {};
  const neverReached = [fixedWindow({ limit: 1e9, window: CENTURY })];
  const descriptors = [
    { key: "user", policy: "api" },
    { key: "site", policy: "site" },
  ];

  const started = await startTestService(
    context,
    {
      policies: {
        api: { limits, ...options },
        site: { limits: neverReached, coordination: options.coordination! },
        other: { limits },
      },
      resp: { port: 0 },
      forwardAuth: { web: { policy: "api", key: ["header:x-user"], cost: 1, trustedHops: 0 } },
      envoy: { domains: { edge: { descriptors } } },
      ...gossip,
    },
    { store: paced.store, timers },
  );
  useVirtualTimeouts(context, paced);
  return { ...started, paced };
}

/** Returns the settings of a gossiping node that is its own only member. */
async function gossipAlone() {
  const port = await freePort();
  const members = [`127.0.0.1:${port}`];
  return {
    peers: { host: "127.0.0.1", port, members, secret: ["a-secret-for-this-test"], tls: {} },
    gossip: { interval: 100, fanout: 2, regionInterval: 100, maxMessageSize: 65_536 },
  };
}

/** The limiter takes its timeouts from `systemTimer`. They return to real time before the service stops. */
function useVirtualTimeouts(context: TestContext, paced: PacedStore): void {
  const realAfter = systemTimer.after;
  context.onTestFinished(() => {
    Object.assign(systemTimer, { after: realAfter });
    paced.stopPacing();
  });
  Object.assign(systemTimer, { after: paced.timer.after });
}

/** Waits for the store to see a key, or gives up: the Redis protocol holds calls back, and "local" needs no store. */
async function waitForKey(paced: PacedStore, key: string): Promise<void> {
  const maxTurns = 200;
  for (let turns = 0; turns < maxTurns && !paced.seen.has(key); turns += 1) await settled();
}

const SETTINGS: Partial<PolicyOptions>[] = [
  { coordination: "local" },
  { coordination: "gossip" },
  { coordination: "central", onStoreFailure: "allow" },
  { coordination: "central", onStoreFailure: "deny" },
  { coordination: "central", onStoreFailure: "local" },
  { coordination: "hybrid", onStoreFailure: "allow" },
  { coordination: "hybrid", onStoreFailure: "deny" },
  { coordination: "hybrid", onStoreFailure: "local" },
];

for (const [name, sendFlood] of Object.entries(FLOOD_CLIENTS)) {
  for (const options of SETTINGS) {
    const { coordination, onStoreFailure = "no store" } = options;
    // A flood that is taken for an outage does most harm with this pair.
    const tags = coordination === "central" && onStoreFailure === "allow" ? [] : "release";
    test(`trap 32: ${name}: a flooder gets its limit (${coordination}, ${onStoreFailure})`, {
      tags,
    }, async (context) => {
      const { paced, service } = await start(context, options);

      // The flooder must get just its limit, while quiet keys pass.
      await assertFloodIsLimited(paced, (keys) => sendFlood(keys, service.addresses, context), {
        arrival: (key) => waitForKey(paced, key),
      });
    });
  }
}

/** A `fetch` that makes the service look slow. After `hold()`, each reply waits until the test releases it. */
class SlowReplies {
  /** Requests that the service has not answered yet. */
  unanswered = 0;
  readonly #releases: (() => void)[] = [];
  #isHolding = false;

  readonly fetch = async (...request: Parameters<typeof fetch>): Promise<Response> => {
    this.unanswered += 1;
    const response = await fetch(...request);
    const copy = new Response(await response.text());
    this.unanswered -= 1;

    if (this.#isHolding) await new Promise<void>((resolve) => this.#releases.push(resolve));
    return copy;
  };

  get waiting(): number {
    return this.#releases.length;
  }

  hold(): void {
    this.#isHolding = true;
  }

  /** Releases one reply in every 25 ms of virtual time until the work is done, and then all. */
  async releaseUntilDone(work: Promise<unknown>, paced: PacedStore): Promise<void> {
    let isDone = false;
    work.finally(() => {
      isDone = true;
    });

    while (!isDone) {
      await until(() => this.unanswered === 0);
      this.#releases.shift()?.();
      await settled();
      await paced.advanceMs(25);
    }

    this.#isHolding = false;
    for (const release of this.#releases) release();
  }
}

/** The client sends its checks in batches, and so many batches at a time. */
const BATCHES_IN_FLIGHT = 5;

for (const onStoreFailure of ["allow", "deny", "local"] as const) {
  test(`trap 32: the calls of a client's burst wait for their turn (${onStoreFailure})`, {
    tags: onStoreFailure !== "allow" ? "release" : [],
  }, async (context) => {
    const { paced, service } = await start(context, { coordination: "local" });
    const replies = new SlowReplies();
    const client = createClient({
      url: `http://127.0.0.1:${service.addresses.http.port}`,
      onServiceFailure: onStoreFailure,
      telemetry: { onWarning() {} },
      fetch: replies.fetch,
    });
    context.onTestFinished(() => client.close());
    await client.ping();

    replies.hold();
    const keys = [...Array(3_000).fill(FLOODER), "quiet"];
    const decisions = Promise.all(keys.map((key) => client.check({ policy: "api", key })));
    await until(() => replies.waiting === BATCHES_IN_FLIGHT);
    await replies.releaseUntilDone(decisions, paced);

    const decided = await decisions;
    assert.deepEqual(new Set(decided.map(({ source }) => source)), new Set(["local"]));
    // The flooder's limit, and the quiet key.
    assert.equal(decided.filter(({ allowed }) => allowed).length, FLOOD_LIMIT + 1);
    assert.equal(decided.at(-1)!.allowed, true);
  });
}

test("trap 25: shed calls are denials with their own source, and are counted and logged", async (context) => {
  const timers = createManualTimers();
  const { paced, service, http, log } = await start(context, { coordination: "central" }, timers);
  const requests = Array.from({ length: 1_000 }, (_, key) => ({ policy: "api", key: `${key}` }));
  const maxCallsInFlight = 500;
  const timeoutMs = 50;
  const answersPerMs = 2;
  const shed = requests.length - timeoutMs * answersPerMs;

  const answer = http("POST", "/v1/check-each", { requests });
  await until(() => paced.calls.length === maxCallsInFlight);
  await paced.advanceMs(timeoutMs, answersPerMs);

  const { status, text: body } = await answer;
  assert.equal(status, 200);
  const isShed = ({ allowed, retryAfterMs, source }: Decision) =>
    !allowed && retryAfterMs === 1_000 && source === "overload";
  assert.equal(JSON.parse(body).decisions.filter(isShed).length, shed);

  const admin = createAdminClient(service.addresses.admin.port);
  const series = readSeries((await admin("GET", "/metrics")).text);
  assert.equal(series.get('rate_limiter_shed_total{kind="calls"}'), shed);
  assert.equal(
    series.get('rate_limiter_request_total{policy="api",allowed="false",source="overload"}'),
    shed,
  );
  assert.match((await admin("GET", "/admin/v1/status")).text, /is overloaded/);
  assert.match(
    (await admin("GET", "/admin/v1/history")).text,
    RegExp(`"deniedBy":\\{"\\(overload\\)":${shed}\\}`),
  );

  // The log has one line for the overload, and one for its end.
  for (let times = 0; times < 5; times += 1) timers.advance(10_000);
  const lines = log.lines.filter(({ message }) => message.includes("overloaded"));
  assert.deepEqual(
    lines.map(({ level, fields }) => ({ level, fields })),
    [
      { level: "warn", fields: { calls: shed, connections: 0 } },
      { level: "info", fields: {} },
    ],
  );
});
