// The interceptor of "tidegate/grpc". testCalls() runs the contract that all servers without HTTP responses share. The
// other tests cover what only gRPC has: options for each method, trailers, streams, and the *pushback*, which tells a
// client when to retry. The policies are:
//
//   api      a bucket of 3 units, of which one returns in 10 s
//   login    2 units in a fixed window of a minute
//   exports  2 permits, with a ttl of 30 s

import assert from "node:assert/strict";
import { promisify } from "node:util";
import {
  type CallOptions,
  Client,
  credentials,
  type handleServerStreamingCall,
  type handleUnaryCall,
  Metadata,
  Server,
  ServerCredentials,
  type StatusObject,
  status,
} from "@grpc/grpc-js";
import { tokenBucket } from "tidegate";
import {
  clientIp,
  decisionOf,
  type MethodOptions,
  type RateLimitOptions,
  rateLimit,
} from "tidegate/grpc";
import { describe, it, type TestContext } from "vitest";
import { translator } from "./adapter.ts";
import { CALLBACKS, testCalls } from "./call-contract.ts";
import { createSetup } from "./contract-setup.ts";

const HOUR_MS = 3_600_000;

/** Messages are plain text, which `String` decodes. */
const encode = (text: string) => Buffer.from(text);
/** The HTTP statuses in which the contract speaks, by the codes of gRPC. 418 is an application's own denial. */
const STATUSES: Record<number, number> = {
  [status.OK]: 200,
  [status.ABORTED]: 418,
  [status.RESOURCE_EXHAUSTED]: 429,
  [status.INTERNAL]: 500,
  [status.UNAVAILABLE]: 503,
};

/** Creates a server with two unary methods, which end with `handle`, and a stream that sends its policy's name. */
function createShop(options: RateLimitOptions[], handle: () => Promise<unknown>): Server {
  const server = new Server({ interceptors: options.map(rateLimit) });
  const unary: handleUnaryCall<string, string> = (_call, reply) =>
    handle().then(() => reply(null, "ok"), reply);
  const stream: handleServerStreamingCall<string, string> = (call) =>
    call.write(decisionOf(call)!.policy);
  for (const path of ["/Shop/Get", "/Shop/Health"])
    server.register(path, unary, encode, String, "unary");
  server.register("/Shop/Watch", stream, encode, String, "serverStream");
  return server;
}

/** Starts the shop with an interceptor for each of the options, and connects a client. */
async function start(
  t: TestContext,
  options: RateLimitOptions[],
  handle = async (): Promise<unknown> => undefined,
) {
  const server = createShop(options, handle);
  const bind = promisify(server.bindAsync.bind(server));
  const port = await bind("127.0.0.1:0", ServerCredentials.createInsecure());
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure(), {
    "grpc.enable_http_proxy": 0,
  });
  t.onTestFinished(() => {
    client.close();
    server.forceShutdown();
  });

  /** Makes a unary call. `ended` resolves with its status and trailers. */
  function call(path: string, headers = {}, callOptions: CallOptions = {}) {
    const running = client.makeUnaryRequest(
      path,
      encode,
      String,
      "hello",
      Metadata.fromHttp2Headers(headers),
      callOptions,
      () => {},
    );
    return {
      running,
      ended: new Promise<StatusObject>((resolve) => running.on("status", resolve)),
    };
  }

  return { client, call };
}

testCalls("gRPC", async (t, options, handle) => {
  // The contract's options know no framework. These functions adapt their callbacks to gRPC.
  const optionsOf = translator<MethodOptions>({
    ...CALLBACKS,
    request: ({ path, metadata }) => ({
      path,
      header: (name) => metadata.get(name)[0]?.toString(),
    }),
    answer: () => ({ code: status.ABORTED, details: "" }),
  });
  const { call } = await start(t, [optionsOf(options)], handle);
  return (headers) => {
    const { running, ended } = call("/Shop/Get", headers);
    const reply = ended.then(({ code, details, metadata }) => ({
      status: STATUSES[code]!,
      detail: details,
      retryAfterMs: Number(metadata.get("grpc-retry-pushback-ms")[0]),
    }));
    return { reply, disconnect: () => running.cancel() };
  };
});

describe("rateLimit on gRPC", () => {
  it("sends the headers of all interceptors as trailers, and exempts a method", async (t) => {
    const common = { limiter: createSetup().limiter, methods: { "/Shop/Health": false as const } };
    const { call } = await start(t, [
      { ...common, policy: "api" },
      { ...common, policy: "login", cost: 2 },
    ]);
    const trailer = async (path: string, name: string) =>
      (await call(path).ended).metadata.get(name).join(", ");

    assert.equal(await trailer("/Shop/Get", "ratelimit"), '"api";r=2;t=10, "login";r=0;t=60');
    assert.equal(await trailer("/Shop/Get", "retry-after"), "60");
    assert.equal((await call("/Shop/Health").ended).code, status.OK);
  });

  it("rejects a method that is not named by its whole path", () => {
    const { limiter } = createSetup();
    assert.throws(() => rateLimit({ limiter, methods: { Get: false } }), { field: "methods" });
  });

  it("trap 40: stops the retries of a client that cannot wait long enough", async (t) => {
    const oneUnitWith = (refill: string) => ({ limits: [tokenBucket({ capacity: 1, refill })] });
    const { limiter } = createSetup(undefined, {
      hourly: oneUnitWith("1/h"),
      monthly: oneUnitWith("1/30d"),
    });

    // A pushback of -1 tells the client not to retry: the wait would outlast its deadline, or overflow its timer.
    for (const { policy, deadline, pushback } of [
      { policy: "hourly", deadline: Date.now() + 2 * HOUR_MS, pushback: `${HOUR_MS}` },
      { policy: "hourly", deadline: Date.now() + HOUR_MS / 2, pushback: "-1" },
      { policy: "monthly", deadline: Number.POSITIVE_INFINITY, pushback: "-1" },
    ]) {
      await limiter.check({ policy, key: "k" });
      const { call } = await start(t, [{ limiter, policy, key: () => "k" }]);

      const { code, metadata } = await call("/Shop/Get", {}, { deadline }).ended;

      assert.equal(code, status.RESOURCE_EXHAUSTED);
      assert.deepEqual(metadata.get("grpc-retry-pushback-ms"), [pushback]);

      // The details state the wait even beyond the deadline, unless it is too long for any client.
      assert.equal(metadata.get("grpc-status-details-bin").length, policy === "hourly" ? 1 : 0);
    }
  });

  it("holds a permit while a stream is open", async (t) => {
    const { limiter, store } = createSetup();
    const { client } = await start(t, [
      { limiter, methods: { "/Shop/Watch": { policy: "exports", cost: 2 } } },
    ]);
    const watch = () => client.makeServerStreamRequest("/Shop/Watch", encode, String, "hello");

    // This stream takes both permits. Cancelling it emits an error, which is expected.
    const openStream = watch().on("error", () => {});
    assert.equal(await new Promise((resolve) => openStream.once("data", resolve)), "exports");
    await assert.rejects(watch().toArray(), { code: status.RESOURCE_EXHAUSTED });

    openStream.cancel();
    await store.untilAsked("settle", 1);
  });

  it("removes the port of an IPv6 peer", () => {
    for (const peer of ["2001:db8::1:50000", "[2001:db8::1]:50000"]) {
      assert.equal(clientIp({ path: "", metadata: new Metadata(), peer }), "2001:db8::/64");
    }
  });
});
