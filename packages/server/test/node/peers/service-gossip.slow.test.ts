// Services that gossip, inside the process of the test: their readiness, TLS and log. A service has "joined" when it
// has received the counts of its peers, or has given up waiting for them. Only then is it ready. `startNode()` starts a
// bare gossip node of the library, to serve as a peer.

import assert from "node:assert/strict";
import { Client, credentials } from "@grpc/grpc-js";
import { fixedWindow, type PolicyOptions, TidegateError } from "tidegate";
import type { PeerChange } from "tidegate/internal";
import { eventually } from "tidegate-test-support/eventually";
import { startFaultProxy } from "tidegate-test-support/fault-proxy";
import { freePort } from "tidegate-test-support/free-port";
import { startNode, tlsFixture } from "tidegate-test-support/gossip-node";
import { test } from "vitest";
import { createPeersLog } from "../../../src/node/peers/peers-log.ts";
import type { GossipReadiness } from "../../../src/node/reports/status-resources.ts";
import {
  createLogLines,
  createManualStore,
  createManualTimers,
  type HttpClient,
  startTestService,
} from "../../service-support.ts";
import { gossipWith } from "./support.ts";

const GOSSIP_SETTINGS = {
  coordination: "gossip" as const,
  policies: { login: { limits: [fixedWindow({ limit: 2, window: "365d" })] } },
};

async function readReadiness(http: HttpClient) {
  const { status, json } = await http("GET", "/readyz");
  return { status, gossip: (json as { gossip: GossipReadiness }).gossip };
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
  tags: "long",
}, async (context) => {
  // Behind a mute proxy, the peer accepts connections, but never answers.
  const frozenPeer = await startNode(context);
  const proxy = await startFaultProxy({ target: frozenPeer.transport.port });
  context.onTestFinished(() => proxy.stop());
  await proxy.turn({ kind: "mute" });
  const settings = { ...GOSSIP_SETTINGS, ...gossipWith({ members: [`127.0.0.1:${proxy.port}`] }) };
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

test("a service can stop before it has joined, and a failed start closes everything", async (context) => {
  const node = await startNode(context);
  const members = [`127.0.0.1:${node.transport.port}`];
  const { service } = await startTestService(context, {
    ...GOSSIP_SETTINGS,
    ...gossipWith({ members }),
  });

  await service.drain();
  assert.equal(await service.ready(), false);

  const withPortInUse = {
    ...GOSSIP_SETTINGS,
    ...gossipWith({ members, port: node.transport.port }),
  };
  await assert.rejects(startTestService(context, withPortInUse), { field: "peers.port" });

  const withUnknownPolicy = {
    ...GOSSIP_SETTINGS,
    ...gossipWith({ members }),
    defaultPolicy: "none",
  };
  await assert.rejects(startTestService(context, withUnknownPolicy), { field: "defaultPolicy" });
});

test("a service joins and is ready even if the store of other policies is unreachable", {
  tags: "long",
}, async (context) => {
  const store = createManualStore();
  store.pingAnswer = async () => {
    throw new TidegateError("STORE_UNAVAILABLE", "rejected");
  };
  const node = await startNode(context, { members: ["service:1"] });
  const gossip = gossipWith({ members: [node.transport.address], advertise: "service:1" });
  const login: PolicyOptions = { ...GOSSIP_SETTINGS.policies.login, coordination: "gossip" };
  const policies = { login, api: { limits: [fixedWindow({ limit: 2, window: "1m" })] } };
  const { http, service } = await startTestService(context, { ...gossip, policies }, { store });

  assert.equal(await service.ready(), true);
  const { status, json } = await http("GET", "/readyz");
  const { store: storeState, gossip: gossipState } = json as {
    store: string;
    gossip: GossipReadiness;
  };
  assert.equal(status, 200);
  assert.equal(storeState, "unavailable");
  assert.equal(gossipState.joined, true);

  const check = await http("POST", "/v1/check", { policy: "login", key: "k" });
  assert.equal((check.json as { allowed: boolean }).allowed, true);
});

test("the time of a peer's last change stays the same until its next change", async (context) => {
  const ports = [await freePort(), await freePort()];
  const members = ports.map((port) => `127.0.0.1:${port}`);
  const start = (port: number) =>
    startTestService(context, { ...GOSSIP_SETTINGS, ...gossipWith({ members, port }) });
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
  const start = async (index: number, { folder }: { folder: string }) => {
    const tls = {
      cert: tlsFixture(`${folder}certificate.pem`),
      key: tlsFixture(`${folder}key.pem`),
      ca: tlsFixture("nodes/ca.pem"),
    };
    const settings = gossipWith({ members, tls, port: ports[index]! });
    const { secret: _, ...peers } = settings.peers;
    return startTestService(context, { ...GOSSIP_SETTINGS, ...settings, peers });
  };

  // All trust the authority in nodes/, which has not signed the certificate of the stranger.
  const a = await start(0, { folder: "nodes/" });
  const b = await start(1, { folder: "nodes/" });
  const stranger = await start(2, { folder: "" });

  await eventually(async () => {
    const { gossip } = await readReadiness(a.http);
    assert.equal(gossip.reachable, 2);
    assert.equal(gossip.nodes, 3);
    const { reason } = gossip.peers.find(({ address }) => address === members[2])!;
    assert.match(reason!, /certificate/i);
  });

  // The stranger uses up the limit of 2, but the others must not learn of it. Only the unit from `a` reaches `b`.
  await eventually(async () => assert.equal((await readReadiness(stranger.http)).status, 200));
  await stranger.http("POST", "/v1/check", { policy: "login", key: "k", cost: 2 });
  await eventually(async () => {
    const { json } = await a.http("POST", "/v1/check", { policy: "login", key: "k" });
    assert.equal((json as { allowed: boolean }).allowed, true);
  });
  await eventually(async () => {
    const { json } = await b.http("GET", "/v1/status?policy=login&key=k");
    assert.equal((json as { remaining: number }).remaining, 1);
  });
});

test("changes of peers and DNS are logged; rejected messages at most every ten seconds", () => {
  const logger = createLogLines();
  const timers = createManualTimers();
  const log = createPeersLog(logger, timers, { usesDns: false });
  const change = (address: string, region: string, state: PeerChange["peer"]["state"]) => {
    const peer = { address, region, state, instance: "", sinceMs: 0, lagMs: 0 };
    log.changed({ peer, reachable: 2, nodes: 3 }, address === "a:1" ? "rejected" : undefined);
  };

  change("a:1", "", "reachable");
  change("a:1", "", "unreachable");
  change("b:1", "eu", "unreachable");
  change("b:1", "eu", "left");

  // The first rejection of each reason is logged. The next line for "unsigned" says that four were left out.
  for (let times = 0; times < 5; times += 1) log.rejected("unsigned");
  log.rejected("version");
  timers.advance(10_000);
  log.rejected("unsigned");
  log.resolved(new Error("ENOTFOUND"), ["a:1", "b:1"]);
  log.resolved(undefined, ["a:1"]);

  const counts = { reachable: 2, nodes: 3 };
  const rejected = "rejected a gossip message";
  const from = "a node with a different peers.secret, or another program";
  assert.deepEqual(
    logger.lines.map(({ level, message, fields }) => ({ level, message, fields })),
    [
      { level: "info", message: "peer is reachable", fields: { peer: "a:1", ...counts } },
      {
        level: "warn",
        message: "peer is unreachable",
        fields: { peer: "a:1", ...counts, reason: "rejected" },
      },
      {
        level: "warn",
        message: "peer is unreachable",
        fields: { peer: "b:1", region: "eu", ...counts },
      },
      { level: "info", message: "peer left", fields: { peer: "b:1", region: "eu", ...counts } },
      { level: "warn", message: rejected, fields: { reason: "unsigned", from, leftOut: 0 } },
      {
        level: "warn",
        message: rejected,
        fields: {
          reason: "version",
          from: "a node with a different version of Tidegate",
          leftOut: 0,
        },
      },
      { level: "warn", message: rejected, fields: { reason: "unsigned", from, leftOut: 4 } },
      {
        level: "warn",
        message: "DNS lookup of peers.dns failed; keeping the last known members",
        fields: { nodes: 2, reason: "ENOTFOUND" },
      },
      { level: "info", message: "DNS lookup of peers.dns succeeded again", fields: { nodes: 1 } },
    ],
  );
});
