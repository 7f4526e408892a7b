// Services that gossip, inside the process of the test: their readiness and their TLS. A service has "joined" when it
// has received the counts of its peers, or has given up waiting for them. Only then is it ready. `startNode()` starts a
// bare gossip node of the library, to serve as a peer.

import assert from "node:assert/strict";
import { Client, credentials } from "@grpc/grpc-js";
import { fixedWindow, type PolicyOptions, TidegateError } from "tidegate";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startNode, tlsFixture } from "tidegate-test-support/gossip-node";
import { test } from "vitest";
import type { GossipReadiness } from "../../../src/node/reports/status-resources.ts";
import { createManualStore, type HttpClient, startTestService } from "../../service-support.ts";
import { gossipWith } from "./support.ts";

const LIMIT = 2;
const LOGIN = { limits: [fixedWindow({ limit: LIMIT, window: "365d" })] };

/** Returns the settings of a service that gossips with these peers about the policy "login". */
function settingsWith(peers: Parameters<typeof gossipWith>[0]) {
  return { coordination: "gossip" as const, policies: { login: LOGIN }, ...gossipWith(peers) };
}

async function readReadiness(http: HttpClient) {
  const { status, json } = await http("GET", "/readyz");
  const { store, gossip } = json as { store: string; gossip: GossipReadiness };
  return { status, store, gossip };
}

async function isLoginAllowed(http: HttpClient): Promise<boolean> {
  const { json } = await http("POST", "/v1/check", { policy: "login", key: "k" });
  return (json as { allowed: boolean }).allowed;
}

/** Returns whether the gRPC health status is SERVING. */
function isServing(port: number): Promise<boolean> {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const asBytes = (bytes: Buffer) => bytes;
  return new Promise<boolean>((resolve, reject) => {
    const path = "/grpc.health.v1.Health/Check";
    client.makeUnaryRequest(path, asBytes, asBytes, Buffer.alloc(0), (error, answer) => {
      client.close();
      // SERVING is the value 1 in field 1.
      if (error === null) resolve(answer!.equals(Buffer.from([8, 1])));
      else reject(error);
    });
  });
}

test("a service waits for a frozen peer, and is then ready over HTTP and gRPC with a warning", {
  tags: "release",
}, async (context) => {
  // Behind a mute proxy, the peer accepts connections, but never answers.
  const frozenPeer = await startNode(context);
  const proxy = await startFaultProxy({ target: frozenPeer.transport.port });
  context.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "mute" });
  const settings = settingsWith({ members: [`127.0.0.1:${proxy.port}`] });
  const { http, service, log } = await startTestService(context, settings);
  const { grpc, peers } = service.addresses;

  const starting = await readReadiness(http);
  assert.equal(starting.status, 503);
  assert.equal(starting.gossip.joined, false);
  assert.equal(starting.gossip.address, `127.0.0.1:${peers!.port}`);
  assert.equal(await isServing(grpc.port), false);
  assert.equal((await http("GET", "/healthz")).status, 200);

  assert.equal(await service.ready(), true);
  const joined = await readReadiness(http);
  assert.equal(joined.status, 200);
  assert.equal(joined.gossip.reachable, 1);
  assert.equal(joined.gossip.nodes, 2);
  assert.equal(await isServing(grpc.port), true);

  const lines = log.lines.map(({ message }) => message);
  assert.deepEqual(
    lines.filter((line) => /(slow|no) peers/.test(line)),
    [
      "waiting for the counts of slow peers",
      "gave up waiting for slow peers: accepting requests although some of their counts are missing",
    ],
  );

  await service.drain();
  assert.equal(log.lines.at(-1)!.message, "stopped");
});

test("a service can stop before it has joined", async (context) => {
  const { transport } = await startNode(context);
  const { service } = await startTestService(
    context,
    settingsWith({ members: [`127.0.0.1:${transport.port}`] }),
  );

  await service.drain();

  assert.equal(await service.ready(), false);
});

test("a start fails if the port for peers is in use", async (context) => {
  const { port } = (await startNode(context)).transport;
  const settings = settingsWith({ members: [`127.0.0.1:${port}`], port });

  await assert.rejects(startTestService(context, settings), {
    field: "peers.port",
    message: /own port for gossip, even the workers of node:cluster or PM2/,
  });
});

test("a start with peers fails if the default policy is unknown", async (context) => {
  const { port } = (await startNode(context)).transport;
  const settings = { ...settingsWith({ members: [`127.0.0.1:${port}`] }), defaultPolicy: "none" };

  await assert.rejects(startTestService(context, settings), { field: "defaultPolicy" });
});

test("a service joins and is ready even if the store of other policies is unreachable", {
  tags: "release",
}, async (context) => {
  const store = createManualStore();
  store.pingAnswer = async () => {
    throw new TidegateError("STORE_UNAVAILABLE", "rejected");
  };
  const node = await startNode(context, { members: ["service:1"] });
  const gossip = gossipWith({ members: [node.transport.address], advertise: "service:1" });
  const login: PolicyOptions = { ...LOGIN, coordination: "gossip" };
  const policies = { login, api: { limits: [fixedWindow({ limit: 2, window: "1m" })] } };
  const { http, service } = await startTestService(context, { ...gossip, policies }, { store });

  assert.equal(await service.ready(), true);
  const readiness = await readReadiness(http);
  assert.equal(readiness.status, 200);
  assert.equal(readiness.store, "unavailable");
  assert.equal(readiness.gossip.joined, true);
  assert.equal(await isLoginAllowed(http), true);
});

test("the time of a peer's last change stays the same until its next change", async (context) => {
  const ports = [await freePort(), await freePort()];
  const members = ports.map((port) => `127.0.0.1:${port}`);
  const start = (port: number) => startTestService(context, settingsWith({ members, port }));
  const { http } = await start(ports[0]!);
  const peer = async () =>
    (await readReadiness(http)).gossip.peers.find(({ address }) => address === members[1])!;

  const unreachable = await peer();
  for (let call = 0; call < 30; call += 1) assert.equal((await peer()).since, unreachable.since);

  await start(ports[1]!);
  await eventually(async () => assert.equal((await peer()).state, "reachable"));
  assert.ok((await peer()).since > unreachable.since);
});

test("mutual TLS needs no secret and rejects other certificates", async (context) => {
  const ports = [await freePort(), await freePort(), await freePort()];
  const members = ports.map((port) => `127.0.0.1:${port}`);
  const start = async (port: number, identity: { cert: string; key: string }) => {
    const tls = {
      cert: tlsFixture(identity.cert),
      key: tlsFixture(identity.key),
      ca: tlsFixture("nodes/ca.pem"),
    };
    const settings = settingsWith({ members, tls, port });
    const { secret: _, ...peers } = settings.peers;
    return startTestService(context, { ...settings, peers });
  };

  const signedByCa = { cert: "nodes/certificate.pem", key: "nodes/key.pem" };
  const notSignedByCa = { cert: "certificate.pem", key: "key.pem" };
  const a = await start(ports[0]!, signedByCa);
  const b = await start(ports[1]!, signedByCa);
  const stranger = await start(ports[2]!, notSignedByCa);

  await eventually(async () => {
    const { gossip } = await readReadiness(a.http);
    assert.equal(gossip.reachable, 2);
    assert.equal(gossip.nodes, 3);
    const { reason } = gossip.peers.find(({ address }) => address === members[2])!;
    assert.match(reason!, /certificate/i);
  });

  // The stranger uses up the limit, but the others must not learn of it. Only the unit from `a` reaches `b`.
  await eventually(async () => assert.equal((await readReadiness(stranger.http)).status, 200));
  await stranger.http("POST", "/v1/check", { policy: "login", key: "k", cost: LIMIT });
  await eventually(async () => assert.equal(await isLoginAllowed(a.http), true));
  await eventually(async () => {
    const { json } = await b.http("GET", "/v1/status?policy=login&key=k");
    assert.equal((json as { remaining: number }).remaining, LIMIT - 1);
  });
});
