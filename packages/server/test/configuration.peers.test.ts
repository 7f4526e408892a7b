// The settings for gossip between services, in a file and in variables: members, addresses and trust.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { formatProblem } from "tidegate-schema";
import { test } from "vitest";
import { numbersOf } from "../../tidegate/test/support/numbers-of.ts";
import type { Environment } from "../src/config/environment.ts";
import { readPemFiles } from "../src/config/pem-files.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, inDirectory, load, POLICIES, rejected } from "./config/support.ts";

const SECRET = "a secret that is long enough";
const BASE = `coordination: gossip\n${POLICIES}`;
/** A file with the settings of `peers` from its fourth line on. */
const withPeers = (text: string) => `${BASE}peers:\n${text.replace(/^(?=.)/gm, "  ")}\n`;
const TRUSTED: Environment = { TIDEGATE_PEERS_SECRET: SECRET };

test("gossip needs only members and a secret", async () => {
  const { gossip, peers, coordination } = accepted(
    await load(withPeers("members: [a:8083, b]"), TRUSTED),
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
  assert.equal(accepted(await load(text, TRUSTED)).gossip.regionInterval, 5_000);
});

const FULL = `host: 0.0.0.0
region: eu
${BASE}gossip:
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
  const { gossip, peers, region } = accepted(await load(FULL));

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

  const loaded = await load(FULL, environment);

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
  const set = "variables" in loaded && [...loaded.variables].sort();
  assert.deepEqual(set, Object.keys(environment).sort());
});

test("variables alone can configure the peers", async () => {
  const environment = {
    ...TRUSTED,
    TIDEGATE_COORDINATION: "gossip",
    TIDEGATE_PEERS_MEMBERS: " a:1, [::1]:2 ,c,",
  };

  const { peers } = accepted(await load(POLICIES, environment));
  assert.deepEqual(peers?.members, ["a:1", "[::1]:2", "c:8083"]);
});

test("if the node listens on all addresses, it advertises POD_IP", async () => {
  const advertised = async (text: string, environment: Environment) => {
    const loaded = await load(text, { ...TRUSTED, POD_IP: "10.1.2.3", ...environment });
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
    return (await load(text, { ...TRUSTED, ...environment })).warnings;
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

  const { policies } = accepted(await load(text, TRUSTED));
  const { limits, ...own } = policies.api!;
  assert.deepEqual(own, { partition: "share", regions: { eu: 3, us: 1 } });
  assert.equal(numbersOf(limits[0]!).limit, 8, "the whole; the library takes the region's part");
});

const ADDRESS = "an address such as 10.0.0.1:8083 or tidegate-1:8083";
const LIST = "a list of 1 to 1024 addresses such as [tidegate-1:8083, tidegate-2:8083]";
const TEXT = "a string of at least 16 characters, or several separated by commas";
const SOURCE =
  "peers must list the nodes that gossip: write peers.members: [tidegate-1:8083, tidegate-2:8083] " +
  "or peers.dns: name:8083 (or TIDEGATE_PEERS_MEMBERS or TIDEGATE_PEERS_DNS)";
const NO_SECRET =
  "peers.secret is missing: without it, any program could change the counts of this node; " +
  "set TIDEGATE_PEERS_SECRET on all nodes to the same string of 16 characters or more, such as the output of " +
  "`openssl rand -hex 24`, or set peers.tls";

const WRONG: readonly {
  name: string;
  text: string;
  environment?: Environment;
  problems: string[];
}[] = [
  { name: "no peers section", text: BASE, problems: [`1:15: ${SOURCE}`, `1:15: ${NO_SECRET}`] },
  { name: "no secret", text: withPeers("members: [a]"), problems: [`1:15: ${NO_SECRET}`] },
  {
    name: "short secret",
    text: withPeers("members: [a]\nsecret: hunter2"),
    problems: [`5:11: peers.secret must be ${TEXT}, got 7 characters`],
  },
  {
    name: "short secret in a list",
    text: withPeers("members: [a]\nsecret: [hunter2]"),
    problems: [`5:12: peers.secret[0] must be ${TEXT}, got 7 characters`],
  },
  {
    name: "short secret after a comma",
    text: withPeers(`members: [a]\nsecret: ${SECRET},x`),
    problems: [`5:11: peers.secret must be ${TEXT}, got 30 characters`],
  },
  {
    name: "empty secret",
    text: withPeers("members: [a]"),
    environment: { TIDEGATE_PEERS_SECRET: "" },
    problems: [`1:15: ${NO_SECRET}`],
  },
  {
    name: "two sources of members",
    text: withPeers("members: [a]\ndns: b"),
    environment: TRUSTED,
    problems: ["5:8: peers must have either members or dns, got both"],
  },
  {
    name: "no members",
    text: withPeers("members: []"),
    environment: TRUSTED,
    problems: [`4:12: peers.members must be ${LIST}, got 0 of them`],
  },
  {
    name: "members without a list",
    text: withPeers("members: a"),
    environment: TRUSTED,
    problems: [`4:12: peers.members must be ${LIST}, got a string`],
  },
  {
    name: "invalid member",
    text: withPeers("members: [a, http://b]"),
    environment: TRUSTED,
    problems: [`4:16: peers.members[1] must be ${ADDRESS}, got "http://b"`],
  },
  {
    name: "invalid DNS name",
    text: withPeers("dns: a b"),
    environment: TRUSTED,
    problems: [`4:8: peers.dns must be ${ADDRESS}, got "a b"`],
  },
  {
    name: "incomplete TLS",
    text: withPeers("members: [a]\ntls: { cert: /none.pem }"),
    problems: [
      '5:16: peers.tls.cert must be a file that can be read, got "/none.pem": there is no such file',
      "5:16: peers.tls.key and peers.tls.ca must be set together with peers.tls.cert",
    ],
  },
  {
    name: "a misspelt key",
    text: withPeers("member: [a]"),
    environment: TRUSTED,
    problems: [`1:15: ${SOURCE}`, '4:3: unknown key "member" of peers; did you mean "members"?'],
  },
  {
    name: "peers.redis of older versions",
    text: withPeers("redis: redis://:hunter2@h\ntransport: redis"),
    environment: TRUSTED,
    problems: [
      `1:15: ${SOURCE}`,
      '4:3: unknown key "redis" of peers; expected one of host, port, advertise, members, dns, secret, tls',
      '5:3: unknown key "transport" of peers; expected one of host, port, advertise, members, dns, secret, tls',
    ],
  },
  {
    name: "peers.port equal to another port",
    text: `${withPeers("members: [a]\nport: 8080")}`,
    environment: TRUSTED,
    problems: ["5:9: peers.port must differ from ports.http, got 8080 for both"],
  },
  {
    name: "regionInterval below interval",
    text: `${withPeers("members: [a]")}gossip: { interval: 5s, regionInterval: 1s }\n`,
    environment: TRUSTED,
    problems: [
      "5:41: gossip.regionInterval must be at least gossip.interval, which is 5000ms, got 1000ms",
    ],
  },
  {
    name: "gossip options out of range",
    text: `${withPeers("members: [a]")}gossip: { interval: 1ms, fanout: 17, maxMessageSize: 1B }\n`,
    environment: TRUSTED,
    problems: [
      '5:21: gossip.interval must be a duration from 10ms to 1m, got "1ms"',
      "5:34: gossip.fanout must be a whole number from 1 to 16, got 17",
      '5:54: gossip.maxMessageSize must be a size from 1KiB to 4000000 bytes, such as 256KiB, got "1B"',
    ],
  },
  {
    name: "peers without gossip",
    text: `${POLICIES}peers: { members: [a] }\n`,
    problems: [
      "2:19: peers.members must be left out if no policy uses gossip; " +
        "set coordination: gossip, for all policies or for one",
    ],
  },
  {
    name: "gossip options of a local policy",
    text: POLICIES.replace("{ limits", "{ partition: share, limits"),
    problems: [
      '1:31: policies.api.partition must be left out: it applies to coordination "gossip", ' +
        'not to "local", got "share"',
    ],
  },
  {
    name: "unknown partition",
    text: withPeers("members: [a]").replace("{ limits", "{ partition: half, limits"),
    environment: TRUSTED,
    problems: ['2:31: policies.api.partition must be full or share, got "half"'],
  },
  {
    name: "a region without a weight",
    text: withPeers("members: [a]").replace("{ limits", "{ regions: { eu: 1 }, limits"),
    environment: { ...TRUSTED, TIDEGATE_REGION: "us" },
    problems: [
      '2:29: policies.api.regions must be an object with a weight for the limiter\'s region "us", got ' +
        '{"eu":1}',
    ],
  },
  {
    name: "weight of 0",
    text: withPeers("members: [a]").replace("{ limits", "{ regions: { eu: 0 }, limits"),
    environment: { ...TRUSTED, TIDEGATE_REGION: "eu" },
    problems: ["2:35: policies.api.regions.eu must be a whole number from 1 to 1000, got 0"],
  },
  {
    name: "limits without support for gossip",
    text: withPeers("members: [a]").replace(
      "policies: {",
      "policies: { jobs: { limits: [{ algorithm: leaky-bucket, rate: 1/s, queue: 1 }] },",
    ),
    environment: TRUSTED,
    problems: [
      "2:29: policies.jobs.limits must be token-bucket, fixed-window, sliding-window, " +
        "calendar-window or burst limits, and not soft, " +
        'for coordination "gossip", got a leaky-bucket limit; use coordination "central" for it',
    ],
  },
];

for (const { name, text, environment, problems } of WRONG) {
  test(`rejects: ${name}`, async () => {
    const reported = rejected(await load(text, environment));

    const expected = problems.map((line) => `tidegate.yaml:${line}`);
    assert.deepEqual(reported, expected);
    assert.ok(!reported.join().includes("hunter2"));
  });
}

test("an invalid variable is named, without the value if it is the secret", async () => {
  const environment = {
    TIDEGATE_PEERS_SECRET: "hunter2",
    TIDEGATE_PEERS_PORT: "tcp://10.0.0.1:8083",
    TIDEGATE_PEERS_MEMBERS: ",",
  };

  const problems = rejected(await load(BASE, environment));

  assert.deepEqual(
    problems.map((line) => line.replace(/, got .*/s, "")),
    [
      "TIDEGATE_PEERS_PORT must be a port from 1 to 65535, or 0 for any free one",
      `TIDEGATE_PEERS_MEMBERS must be ${LIST}`,
      `TIDEGATE_PEERS_SECRET must be ${TEXT}`,
    ],
  );
  assert.ok(!problems.join().includes("hunter2"));
});

const TLS = new URL("../../../test/fixtures/tls/", import.meta.url);
const pem = (name: string) => readFileSync(new URL(name, TLS), "utf8");

test("several secrets are a list, or separated by commas", async () => {
  const both = [`${SECRET}!`, SECRET];
  for (const { line, environment } of [
    { line: `secret: [${both}]`, environment: {} },
    { line: `secret: ${both}`, environment: {} },
    { line: "", environment: { TIDEGATE_PEERS_SECRET: `${both.join(", ")}\n` } },
  ] as const) {
    const { peers } = accepted(await load(withPeers(`members: [a]\n${line}`), environment));
    assert.deepEqual(peers!.secret, both);
  }
});

test("mutual TLS works without a secret", async () => {
  const files = {
    "tidegate.yaml": withPeers(
      "members: [a]\ntls: { cert: c.pem, key: k.pem, ca: a.pem, name: n }",
    ),
    "c.pem": pem("nodes/certificate.pem"),
    "k.pem": pem("nodes/key.pem"),
    "a.pem": pem("nodes/ca.pem"),
  };
  const read = (changed: Readonly<Record<string, string>> = {}) => {
    return inDirectory({ ...files, ...changed }, async (directory) => {
      const loaded = await loadConfiguration({ environment: {}, directory });
      if (!("problems" in loaded)) return readPemFiles(loaded.configuration.peers!.tls);
      return loaded.problems.map((one) => formatProblem(one).replaceAll(directory, "."));
    });
  };

  const { "c.pem": cert, "k.pem": key, "a.pem": ca } = files;
  assert.partialDeepStrictEqual(await read(), { cert, key, ca, name: "n" });

  assert.deepEqual(await read({ "k.pem": pem("key.pem") }), [
    "tidegate.yaml:5:28: peers.tls.key must be the private key for peers.tls.cert, got another one",
  ]);

  const problems = (await read({
    "k.pem": "hunter2",
    "a.pem": "",
    "tidegate.yaml": files["tidegate.yaml"].replace("c.pem", "none.pem"),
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
