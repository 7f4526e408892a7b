// With the coordination "gossip", nodes share no store, and send their counts to each other. The section `peers` says
// how a node finds the others (`members` or `dns`) and why it trusts them (`secret` or `tls`). The section `gossip`
// tunes the exchange. These tests cover valid settings, their defaults and variables; the default port of a peer is
// 8083.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { formatProblem } from "tidegate-schema";
import { test } from "vitest";
import { numbersOf } from "../../tidegate/test/support/numbers-of.ts";
import type { Environment } from "../src/config/environment.ts";
import { readPemFiles } from "../src/config/pem-files.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, inDirectory, load, OPEN_ACCESS, POLICIES } from "./config/support.ts";

const SECRET = "a secret that is long enough";
const GOSSIP_POLICIES = `coordination: gossip\n${POLICIES}`;
/** Returns a file with these lines indented under `peers`, from its fourth line on. */
const withPeers = (text: string) => `${GOSSIP_POLICIES}peers:\n${text.replace(/^(?=.)/gm, "  ")}\n`;
const WITH_SECRET: Environment = { TIDEGATE_PEERS_SECRET: SECRET };

test("gossip needs only members and a secret", async () => {
  const { gossip, peers, coordination } = accepted(
    await load(withPeers("members: [a:8083, b]"), WITH_SECRET),
  );

  assert.equal(coordination, "gossip");
  assert.deepEqual(gossip, {
    interval: 100,
    fanout: 2,
    regionInterval: 1_000,
    maxMessageSize: 1_048_576,
  });
  assert.deepEqual(peers, { port: 8083, members: ["a:8083", "b:8083"], secret: [SECRET], tls: {} });
});

test("the default of regionInterval is at least interval", async () => {
  const text = `${withPeers("members: [a]")}gossip: { interval: 5s }\n`;
  assert.equal(accepted(await load(text, WITH_SECRET)).gossip.regionInterval, 5_000);
});

const EVERY_OPTION = `host: 0.0.0.0
${OPEN_ACCESS}region: eu
${GOSSIP_POLICIES}gossip:
  interval: 50ms
  fanout: 3
  regionInterval: 2s
  maxMessageSize: 64KiB
peers:
  host: "::"
  port: 9000
  advertise: 10.0.0.7
  dns: tidegate-peers.default.svc
  secret: ${SECRET}
`;

test("a file can set every option of peers and gossip", async () => {
  const { gossip, peers, region } = accepted(await load(EVERY_OPTION));

  assert.deepEqual(gossip, {
    interval: 50,
    fanout: 3,
    regionInterval: 2_000,
    maxMessageSize: 65_536,
  });
  assert.deepEqual(peers, {
    tls: {},
    host: "::",
    port: 9000,
    advertise: "10.0.0.7",
    dns: "tidegate-peers.default.svc:8083",
    secret: [SECRET],
  });
  assert.equal(region, "eu");
});

test("variables override every option of peers and gossip", async () => {
  const environment = {
    TIDEGATE_GOSSIP_INTERVAL: "20ms",
    TIDEGATE_GOSSIP_FANOUT: "1",
    TIDEGATE_REGION: "us",
    TIDEGATE_GOSSIP_REGION_INTERVAL: "3s",
    TIDEGATE_GOSSIP_MAX_MESSAGE_SIZE: "4096",
    TIDEGATE_PEERS_HOST: "127.0.0.1",
    TIDEGATE_PEERS_PORT: "0",
    TIDEGATE_PEERS_ADVERTISE: "[fd00::1]:7000",
    TIDEGATE_PEERS_DNS: "other:1",
    TIDEGATE_PEERS_SECRET: `${SECRET}!`,
  };

  const loaded = await load(EVERY_OPTION, environment);

  const { gossip, peers, region } = accepted(loaded);
  assert.deepEqual(gossip, {
    interval: 20,
    fanout: 1,
    regionInterval: 3_000,
    maxMessageSize: 4_096,
  });
  assert.deepEqual(peers, {
    tls: {},
    host: "127.0.0.1",
    port: 0,
    advertise: "[fd00::1]:7000",
    dns: "other:1",
    secret: [`${SECRET}!`],
  });
  assert.equal(region, "us");
  const usedVariables = "variables" in loaded && [...loaded.variables].sort();
  assert.deepEqual(usedVariables, Object.keys(environment).sort());
});

test("variables alone can configure the peers", async () => {
  const environment = {
    ...WITH_SECRET,
    TIDEGATE_COORDINATION: "gossip",
    TIDEGATE_PEERS_MEMBERS: " a:1, [::1]:2 ,c,",
  };

  const { peers } = accepted(await load(POLICIES, environment));
  assert.deepEqual(peers?.members, ["a:1", "[::1]:2", "c:8083"]);
});

test("if the node listens on all addresses, it advertises POD_IP", async () => {
  // A node advertises the address at which its peers can reach it. In Kubernetes, that is the address of its pod.
  const advertised = async (text: string, environment: Environment) => {
    const loaded = await load(OPEN_ACCESS + text, {
      ...WITH_SECRET,
      POD_IP: "10.1.2.3",
      ...environment,
    });
    return accepted(loaded).peers?.advertise;
  };
  const members = withPeers("members: [a]");

  assert.equal(await advertised(`host: 0.0.0.0\n${members}`, {}), "10.1.2.3");
  assert.equal(await advertised(members, { TIDEGATE_PEERS_HOST: "::" }), "10.1.2.3");
  assert.equal(await advertised(members, {}), undefined);
  assert.equal(await advertised(members, { TIDEGATE_PEERS_ADVERTISE: "b" }), "b");
  assert.equal(await advertised(`host: 0.0.0.0\n${members}`, { POD_IP: "no address" }), undefined);
});

test("warns if the peers cannot reach this node", async () => {
  const warnings = async (text: string, environment: Environment = {}) => {
    return (await load(OPEN_ACCESS + text, { ...WITH_SECRET, ...environment })).warnings;
  };

  assert.deepEqual(await warnings(withPeers("members: [127.0.0.1, a:1]")), [
    "peers.host is 127.0.0.1, so a:1 on another machine cannot reach this node; set host or peers.host " +
      "(TIDEGATE_HOST, TIDEGATE_PEERS_HOST) to 0.0.0.0, or to this machine's address",
  ]);
  assert.equal((await warnings(withPeers("dns: a"))).length, 1);
  assert.deepEqual(await warnings(withPeers('members: [127.0.0.2, localhost:1, "[::1]:7"]')), []);
  assert.deepEqual(await warnings(withPeers("members: [a]"), { TIDEGATE_HOST: "0.0.0.0" }), []);
  assert.deepEqual(await warnings(withPeers("members: [a]\nadvertise: b")), []);
});

test("a policy with gossip can set partition and regions", async () => {
  const text = `coordination: gossip
region: eu
peers: { members: [a] }
policies:
  api:
    partition: share
    regions: { eu: 3, us: 1 }
    limits: [{ algorithm: fixed-window, limit: 8, window: 1m }]
  node: { coordination: local, limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] }
`;

  const { policies } = accepted(await load(text, WITH_SECRET));
  const { limits, ...options } = policies.api!;
  assert.deepEqual(options, { partition: "share", regions: { eu: 3, us: 1 } });
  assert.equal(numbersOf(limits[0]!).limit, 8, "the whole; the library takes the region's part");
});

const TLS_FIXTURES = new URL("../../../test/fixtures/tls/", import.meta.url);
const pem = (name: string) => readFileSync(new URL(name, TLS_FIXTURES), "utf8");

test("several secrets are a list, or separated by commas", async () => {
  const secrets = [`${SECRET}!`, SECRET];
  for (const { line, environment } of [
    { line: `secret: [${secrets}]`, environment: {} },
    { line: `secret: ${secrets}`, environment: {} },
    { line: "", environment: { TIDEGATE_PEERS_SECRET: `${secrets.join(", ")}\n` } },
  ] as const) {
    const { peers } = accepted(await load(withPeers(`members: [a]\n${line}`), environment));
    assert.deepEqual(peers!.secret, secrets);
  }
});

const TLS_FILES = {
  "tidegate.yaml": withPeers("members: [a]\ntls: { cert: c.pem, key: k.pem, ca: a.pem, name: n }"),
  "c.pem": pem("nodes/certificate.pem"),
  "k.pem": pem("nodes/key.pem"),
  "a.pem": pem("nodes/ca.pem"),
};

/** Loads TLS_FILES, with some of them replaced. Returns the certificates, or else the problems. */
function loadTls(changed: Readonly<Record<string, string>> = {}) {
  return inDirectory({ ...TLS_FILES, ...changed }, async (directory) => {
    const loaded = await loadConfiguration({ environment: {}, directory });
    if (!("problems" in loaded)) return readPemFiles(loaded.configuration.peers!.tls);
    return loaded.problems.map((problem) => formatProblem(problem).replaceAll(directory, "."));
  });
}

test("mutual TLS works without a secret", async () => {
  const { "c.pem": cert, "k.pem": key, "a.pem": ca } = TLS_FILES;
  assert.partialDeepStrictEqual(await loadTls(), { cert, key, ca, name: "n" });
});

test("the key of mutual TLS must belong to its certificate", async () => {
  assert.deepEqual(await loadTls({ "k.pem": pem("key.pem") }), [
    "tidegate.yaml:5:28: peers.tls.key must be the private key for peers.tls.cert, got another one",
  ]);
});

test("each unusable file of mutual TLS is reported, without its content", async () => {
  const problems = (await loadTls({
    "k.pem": "hunter2",
    "a.pem": "",
    "tidegate.yaml": TLS_FILES["tidegate.yaml"].replace("c.pem", "none.pem"),
  })) as string[];
  assert.match(
    problems[0]!,
    /:5:16: peers.tls.cert must be a file that can be read, got ".\/none.pem": there is/,
  );
  assert.match(
    problems[1]!,
    /:5:31: peers.tls.key must be a file with an unencrypted private key in PEM, got/,
  );
  assert.match(problems[2]!, /:5:42: peers.tls.ca must be a file with a CA certificate in PEM/);
  assert.equal(problems.length, 3);
  assert.ok(!problems.join().includes("hunter2"));
});
