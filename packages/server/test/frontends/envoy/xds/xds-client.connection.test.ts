// With xDS, the service subscribes to a server that streams its limits. These tests let that server stay silent, or end
// the stream, and advance the timers by hand. exchange() sends a version of the limits, and waits for the service's
// acknowledgement. ask() returns the code and the remaining units of a descriptor, such as "OK 4".

import assert from "node:assert/strict";
import { once } from "node:events";
import type { ServerHttp2Stream } from "node:http2";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { test } from "vitest";
import { until } from "../../../service-support.ts";
import {
  edge,
  FIRST_RETRY_MS,
  HEARTBEAT_MS,
  NO_LIMITS,
  rule,
  SILENCE_MS,
  subscribe,
  TYPE,
} from "./scripted-server.ts";

test("a silent server is reported, and the service is then ready, but its calls fail", async (context) => {
  const { service, server, timers, ask, warnings, log } = await subscribe(context);
  assert.deepEqual(server.requests, [{ node: { text: "gateway" }, type: TYPE }]);
  assert.equal(server.streams[0]!.headers["x-tenant"], "shop");
  assert.equal(await service.ready(), false);

  timers.advance(SILENCE_MS);
  assert.equal(await service.ready(), true);
  await assert.rejects(ask("user=ann"), NO_LIMITS);
  assert.match(warnings().join(), /^No xDS limits are enforced: .* for the node id "gateway"/);

  await server.exchange("1", edge(rule("user", 5)));
  assert.match(JSON.stringify(log.lines), /the problem is resolved/);
});

test("limits stay when the stream ends, and the next stream names no version", async (context) => {
  const { server, timers, ask, warnings } = await subscribe(context);
  await server.exchange("7", edge(rule("user", 5)));
  /** Ends the stream in this way, and advances the timers until the client has subscribed again. */
  const reconnect = async (end: (stream: ServerHttp2Stream) => void) => {
    const count = server.requests.length;
    end(server.streams.at(-1)!.stream);
    await eventually(() => {
      if (server.requests.length === count) timers.advance(FIRST_RETRY_MS);
      assert.equal(server.requests.length, count + 1);
    });
    assert.equal(server.requests[count]!.version, undefined);
  };

  // The first end is no problem. One that follows without a response between them is reported.
  await reconnect((stream) => stream.end());
  assert.deepEqual(warnings(), []);

  await reconnect((stream) => stream.end());
  assert.match(
    warnings()[0]!,
    /^The last limits from xDS still apply, and may be stale: cannot get .*gRPC status 14: bye/,
  );

  await reconnect((stream) => stream.write("<html>"));
  const prefixOf256MiB = Buffer.from([0, 16, 0, 0, 0]);
  await reconnect((stream) => stream.write(prefixOf256MiB));
  await reconnect((stream) => stream.session!.destroy());
  assert.match(warnings().join(), /not plain gRPC.*at most 33554432 bytes/);
  assert.equal(await ask("user=ann"), "OK 4");

  await server.exchange("1", edge(rule("user", 9)));
  assert.equal(await ask("user=ann"), "OK 7");
});

test("trap 51: a silent server is left after two heartbeats, and reported, without a PING", async (context) => {
  const { server, xds, reload, timers, warnings } = await subscribe(context);
  // The client connects again, through a proxy that can drop its traffic.
  const proxy = await startFaultProxy({ target: Number(new URL(server.url).port) });
  context.onTestFinished(() => proxy.stop());
  const url = `http://127.0.0.1:${proxy.port}`;
  await server.requestAfter(() => reload({ envoy: { xds: { ...xds, url } } }));
  await server.exchange("1", edge(rule("user", 5)));
  const session = server.streams[1]!.stream.session!.on("ping", () => assert.fail("a PING"));

  // A heartbeat is a SETTINGS frame. While the server acknowledges them, the connection stays.
  for (const version of ["2", "3", "4"]) {
    timers.advance(HEARTBEAT_MS);
    await once(session, "remoteSettings");
    // The acknowledgement arrives before this response.
    await server.exchange(version, edge(rule("user", 5)));
  }
  assert.equal(proxy.accepted, 1);
  assert.deepEqual(warnings(), []);

  // One interval passes until the next heartbeat, and another until it times out. Then a new connection times out.
  await proxy.turn({ kind: "drop", percent: 100 });
  timers.advance(2 * HEARTBEAT_MS);
  await until(() => session.destroyed);
  timers.advance(FIRST_RETRY_MS);
  await until(() => proxy.accepted === 2);
  timers.advance(SILENCE_MS);
  await until(() => warnings().length === 1);
  assert.match(warnings()[0]!, /may be stale: cannot get limits .*no connection within/);
});
