// A flood from one key must not look like an outage of the store, or the failure policy would decide in place of the
// limit. The service sheds the calls that it cannot serve in time instead. The store here is "paced": it answers only
// while the test advances virtual time. Each frontend has a small raw client, which sends hundreds of requests in one
// write. `assertFloodIsLimited()` drives the flood, and asserts that the flooder gets just its limit while quiet keys
// pass.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { type Decision, fixedWindow, type PolicyOptions } from "tidegate";
import { systemTimer } from "tidegate/internal";
import { createClient, localFallback } from "tidegate-client";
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
import { FRAME } from "../src/net/http2/frames.ts";
import type { Service } from "../src/service.ts";
import { encode } from "./frontends/resp/support.ts";
import { connectRaw, data, frame, head } from "./net/http2/raw-client.ts";
import {
  createHttpClient,
  createManualTimers,
  startTestService,
  until,
} from "./service-support.ts";
import { readSeries } from "./telemetry/read-series.ts";

/** Sends one request for each key, and returns whether each was allowed. */
type Ask = (keys: readonly string[]) => Promise<readonly boolean[]>;
type Frontend = (context: TestContext, addresses: Service["addresses"]) => Ask;

/** Requests on one HTTP connection. */
const PIPELINED = 25;
const limits = [fixedWindow({ limit: FLOOD_LIMIT, window: "36500d" })];

/** Encodes a field of protobuf with a short text or message. */
function field(number: number, ...content: (string | Buffer)[]): Buffer {
  const bytes = Buffer.concat(content.map((part) => Buffer.from(part)));

  // The tag has the number of the field and wire type 2, which means that a length follows.
  return Buffer.concat([Buffer.of((number << 3) | 2, bytes.length), bytes]);
}

/** A client for our gRPC API or Envoy's. In both, the first field of the response is 1 if a request was allowed. */
function grpcFrontend(path: string, messageOf: (key: string) => Buffer[]): Frontend {
  return (context, { grpc }) =>
    async (keys) => {
      const { socket, frames } = await connectRaw(context, grpc.port);

      // The streams of an HTTP/2 client have odd ids.
      const calls = keys.flatMap((key, index) => [
        head(2 * index + 1, path),
        data(2 * index + 1, Buffer.concat(messageOf(key))),
      ]);

      // Let the server send 16 MiB more, so that flow control holds no answer back.
      const widenWindow = frame(FRAME.windowUpdate, 0, 0, Buffer.of(1, 0, 0, 0));
      socket.write(Buffer.concat([widenWindow, ...calls]));

      const answers = () => frames.filter(({ type }) => type === FRAME.data);
      while (answers().length < keys.length) await once(socket, "data");
      socket.destroy();

      // The message follows gRPC's prefix of five bytes, and 8 is the tag of its first field.
      return answers().map(({ payload }) => payload[5] === 8 && payload[6] === 1);
    };
}

/** Pipelines the requests on one connection. The first group of `answer` matches if a request was allowed. */
async function pipeline(port: number, requests: string, answer: RegExp): Promise<boolean[]> {
  const socket = connect(port, "127.0.0.1");
  socket.write(requests);
  return Array.from((await text(socket)).matchAll(answer), (match) => match[1] !== undefined);
}

/** A client that pipelines its requests. The last one of each connection closes it, which ends the reading. */
function httpFrontend(requestOf: (key: string, head: string) => string, answer: RegExp): Frontend {
  const headOf = (isLast: boolean) =>
    `HTTP/1.1\r\nHost: a\r\n${isLast ? "Connection: close\r\n" : ""}`;
  return (_context, { http }) =>
    async (keys) => {
      const connections = Map.groupBy(keys, (_, index) => Math.floor(index / PIPELINED));
      const answers = Array.from(connections.values(), (batch) => {
        const requests = batch.map((key, index) =>
          requestOf(key, headOf(index === batch.length - 1)),
        );
        return pipeline(http.port, requests.join(""), answer);
      });
      return (await Promise.all(answers)).flat();
    };
}

/** Encodes a descriptor of Envoy with one entry. */
const descriptor = (name: string, value: string) =>
  field(2, field(1, field(1, name), field(2, value)));

const FRONTENDS: Record<string, Frontend> = {
  gRPC: grpcFrontend("/tidegate.v1.RateLimiter/CheckLimit", (key) => [
    field(1, "api"),
    field(2, key),
  ]),
  Envoy: grpcFrontend("/envoy.service.ratelimit.v3.RateLimitService/ShouldRateLimit", (key) => [
    field(1, "edge"),
    descriptor("site", "all"),
    descriptor("user", key),
  ]),
  HTTP: httpFrontend((key, head) => {
    const body = JSON.stringify({ policy: "api", key });
    return `POST /v1/check ${head}Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body}`;
  }, /"allowed":(?:(true)|false)/g),
  forwardAuth: httpFrontend(
    (key, head) => `GET /forward-auth/web ${head}X-User: ${key}\r\n\r\n`,
    /HTTP\/1.1 (?:(200)|429|503)/g,
  ),
  "Redis protocol":
    (_context, { resp }) =>
    (keys) => {
      const commands = encode(...keys.map((key) => `TIDEGATE.CHECK api ${key}`), "QUIT");

      // A reply is an array of 13 fields, and the first is 1 if the request was allowed.
      return pipeline(resp!.port, commands, /\*13\r\n:(?:(1)|0)/g);
    },
};

/** Starts a service whose store and timeouts run on virtual time. */
async function start(context: TestContext, options: Partial<PolicyOptions>, timers = systemTimers) {
  const paced = createPacedStore();
  const realAfter = systemTimer.after;
  const gossips = options.coordination === "gossip";
  const port = await freePort();
  const peers = {
    host: "127.0.0.1",
    port,
    members: [`127.0.0.1:${port}`],
    secret: ["a-secret-for-this-test"],
  };
  const descriptors = [
    { key: "user", policy: "api" },
    { key: "site", policy: "site" },
  ];

  const started = await startTestService(
    context,
    {
      policies: {
        api: { limits, ...options },
        site: {
          limits: [fixedWindow({ limit: 1e9, window: "36500d" })],
          coordination: options.coordination!,
        },
        other: { limits },
      },
      resp: { port: 0 },
      forwardAuth: { web: { policy: "api", key: ["header:x-user"], cost: 1, trustedHops: 0 } },
      envoy: { domains: { edge: { descriptors } } },
      ...(gossips && {
        peers: { ...peers, tls: {} },
        gossip: { interval: 100, fanout: 2, regionInterval: 100, maxMessageSize: 65_536 },
      }),
    },
    { store: paced.store, timers },
  );

  // The limiter takes its timeouts from `systemTimer`, so put that on virtual time. The hook undoes this before the
  // service stops, which needs real time.
  context.onTestFinished(() => {
    Object.assign(systemTimer, { after: realAfter });
    paced.stopPacing();
  });
  Object.assign(systemTimer, { after: paced.timer.after });
  return { ...started, paced };
}

const SETTINGS: Partial<PolicyOptions>[] = [
  { coordination: "local" },
  { coordination: "gossip" },
  ...(["central", "hybrid"] as const).flatMap((coordination) =>
    (["allow", "deny", "local"] as const).map((onStoreFailure) => ({
      coordination,
      onStoreFailure,
    })),
  ),
];

for (const [name, frontend] of Object.entries(FRONTENDS)) {
  for (const options of SETTINGS) {
    const { coordination, onStoreFailure = "no store" } = options;
    // A flood that is taken for an outage does most harm with this pair.
    const tags = coordination === "central" && onStoreFailure === "allow" ? [] : "long";
    test(`trap 32: ${name}: a flooder gets its limit (${coordination}, ${onStoreFailure})`, {
      tags,
    }, async (context) => {
      const { paced, service } = await start(context, options);

      // Wait until a key has reached the limiter, but not for ever: the Redis protocol holds calls back, and without
      // a store no key is ever seen.
      const arrival = async (key: string) => {
        for (let turns = 0; turns < 200 && !paced.seen.has(key); turns += 1) await settled();
      };
      await assertFloodIsLimited(paced, frontend(context, service.addresses), arrival);
    });
  }
}

for (const onStoreFailure of ["allow", "deny", "local"] as const) {
  test(`trap 32: the calls of a client's burst wait for their turn (${onStoreFailure})`, {
    tags: onStoreFailure !== "allow" ? "long" : [],
  }, async (context) => {
    const { paced, service } = await start(context, {
      coordination: "local",
    });
    const url = `http://127.0.0.1:${service.addresses.http.port}`;

    // The client sends its checks in batches of 100. Its `fetch` holds each reply back until the test releases it.
    const heldReplies: (() => void)[] = [];
    let isPaced = false;
    let fetching = 0;
    const client = createClient({
      url,
      onServiceFailure: onStoreFailure,
      localFallback,
      telemetry: { onWarning() {} },
      async fetch(to, init) {
        fetching += 1;
        const response = await fetch(to, init);
        const copy = new Response(await response.text());
        fetching -= 1;
        if (isPaced) await new Promise<void>((resolve) => heldReplies.push(resolve));
        return copy;
      },
    });
    context.onTestFinished(() => client.close());
    await client.ping();

    isPaced = true;
    const keys = [...Array(3_000).fill(FLOODER), "quiet"];
    let isOver = false;
    const decisions = Promise.all(keys.map((key) => client.check({ policy: "api", key })));
    decisions.finally(() => (isOver = true));

    // Once five batches are in flight, release one reply in every 25 ms, as a slow service would.
    await until(() => heldReplies.length === 5);
    while (!isOver) {
      await until(() => fetching === 0);
      heldReplies.shift()?.();
      await settled();
      await paced.advanceMs(25);
    }
    isPaced = false;
    for (const reply of heldReplies) reply();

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

  // In 50 ms, the store answers 2 calls a millisecond. That makes 100, and the other 900 are shed.
  const answer = http("POST", "/v1/check-each", { requests });
  await until(() => paced.calls.length === 500);
  await paced.advanceMs(50, 2);

  const { status, text: body } = await answer;
  assert.equal(status, 200);
  const isShed = ({ allowed, retryAfterMs, source }: Decision) =>
    !allowed && retryAfterMs === 1_000 && source === "overload";
  assert.equal(JSON.parse(body).decisions.filter(isShed).length, 900);

  const admin = createHttpClient(service.addresses.admin.port);
  const series = readSeries((await admin("GET", "/metrics")).text);
  assert.equal(series.get('rate_limiter_shed_total{kind="calls"}'), 900);
  assert.equal(
    series.get('rate_limiter_request_total{policy="api",allowed="false",source="overload"}'),
    900,
  );
  assert.match((await admin("GET", "/admin/v1/status")).text, /is overloaded/);
  assert.match((await admin("GET", "/admin/v1/history")).text, /"deniedBy":\{"\(overload\)":900\}/);

  // The log has one line for the overload, and one for its end.
  for (let times = 0; times < 5; times += 1) timers.advance(10_000);
  const lines = log.lines.filter(({ message }) => message.includes("overloaded"));
  assert.deepEqual(
    lines.map(({ level, fields }) => ({ level, fields })),
    [
      { level: "warn", fields: { calls: 900, connections: 0 } },
      { level: "info", fields: {} },
    ],
  );
});
