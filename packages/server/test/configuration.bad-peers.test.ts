// Mistakes in the settings for gossip, with which nodes send their counts to each other. A node needs a way to find its
// peers (`members` or `dns`), and a reason to trust them (`secret` or `tls`). Each case has the text of tidegate.yaml,
// and the exact messages that reject it. A message begins with LINE:COLUMN, counted from 1. None may show a secret,
// which is "hunter2" here.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { load, POLICIES, rejected } from "./config/support.ts";

const SECRET = "a secret that is long enough";
const GOSSIP_POLICIES = `coordination: gossip\n${POLICIES}`;
/** Returns a file with these lines indented under `peers`, from its fourth line on. */
const withPeers = (text: string) => `${GOSSIP_POLICIES}peers:\n${text.replace(/^(?=.)/gm, "  ")}\n`;
/** Returns a file with valid members, and one more option in its policy, which is in line 2. */
const withPolicyOption = (option: string) =>
  withPeers("members: [a]").replace("{ limits", `{ ${option}, limits`);
const WITH_SECRET: Environment = { TIDEGATE_PEERS_SECRET: SECRET };

// The descriptions and messages that several cases share.
const ADDRESS = "an address such as 10.0.0.1:8083 or tidegate-1:8083";
const MEMBER_LIST = "a list of 1 to 1024 addresses such as [tidegate-1:8083, tidegate-2:8083]";
const SECRET_FORMAT = "a string of at least 16 characters, or several separated by commas";
const NO_MEMBERS =
  "peers must list the nodes that gossip: write peers.members: [tidegate-1:8083, tidegate-2:8083] " +
  "or peers.dns: name:8083 (or TIDEGATE_PEERS_MEMBERS or TIDEGATE_PEERS_DNS)";
const NO_SECRET =
  "peers.secret is missing: without it, any program could change the counts of this node; " +
  "set TIDEGATE_PEERS_SECRET on all nodes to the same string of 16 characters or more, such as the output of " +
  "`openssl rand -hex 24`, or set peers.tls";

const CASES: readonly {
  name: string;
  text: string;
  environment?: Environment;
  problems: string[];
}[] = [
  // The secret. What is missing is reported at "coordination: gossip", in 1:15.
  {
    name: "no peers section",
    text: GOSSIP_POLICIES,
    problems: [`1:15: ${NO_MEMBERS}`, `1:15: ${NO_SECRET}`],
  },
  { name: "no secret", text: withPeers("members: [a]"), problems: [`1:15: ${NO_SECRET}`] },
  {
    name: "short secret",
    text: withPeers("members: [a]\nsecret: hunter2"),
    problems: [`5:11: peers.secret must be ${SECRET_FORMAT}, got 7 characters`],
  },
  {
    name: "short secret in a list",
    text: withPeers("members: [a]\nsecret: [hunter2]"),
    problems: [`5:12: peers.secret[0] must be ${SECRET_FORMAT}, got 7 characters`],
  },
  {
    name: "short secret after a comma",
    text: withPeers(`members: [a]\nsecret: ${SECRET},x`),
    problems: [`5:11: peers.secret must be ${SECRET_FORMAT}, got 30 characters`],
  },
  {
    name: "empty secret",
    text: withPeers("members: [a]"),
    environment: { TIDEGATE_PEERS_SECRET: "" },
    problems: [`1:15: ${NO_SECRET}`],
  },

  // The members.
  {
    name: "two sources of members",
    text: withPeers("members: [a]\ndns: b"),
    environment: WITH_SECRET,
    problems: ["5:8: peers must have either members or dns, got both"],
  },
  {
    name: "no members",
    text: withPeers("members: []"),
    environment: WITH_SECRET,
    problems: [`4:12: peers.members must be ${MEMBER_LIST}, got 0 of them`],
  },
  {
    name: "members without a list",
    text: withPeers("members: a"),
    environment: WITH_SECRET,
    problems: [`4:12: peers.members must be ${MEMBER_LIST}, got a string`],
  },
  {
    name: "invalid member",
    text: withPeers("members: [a, http://b]"),
    environment: WITH_SECRET,
    problems: [`4:16: peers.members[1] must be ${ADDRESS}, got "http://b"`],
  },
  {
    name: "invalid DNS name",
    text: withPeers("dns: a b"),
    environment: WITH_SECRET,
    problems: [`4:8: peers.dns must be ${ADDRESS}, got "a b"`],
  },

  // Other keys of `peers`.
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
    environment: WITH_SECRET,
    problems: [
      `1:15: ${NO_MEMBERS}`,
      '4:3: unknown key "member" of peers; did you mean "members"?',
    ],
  },
  {
    name: "peers.redis of older versions",
    text: withPeers("redis: redis://:hunter2@h\ntransport: redis"),
    environment: WITH_SECRET,
    problems: [
      `1:15: ${NO_MEMBERS}`,
      '4:3: unknown key "redis" of peers; expected one of host, port, advertise, members, dns, secret, tls',
      '5:3: unknown key "transport" of peers; expected one of host, port, advertise, members, dns, secret, tls',
    ],
  },
  {
    name: "peers.port equal to another port",
    text: withPeers("members: [a]\nport: 8080"),
    environment: WITH_SECRET,
    problems: ["5:9: peers.port must differ from ports.http, got 8080 for both"],
  },

  // The section `gossip`.
  {
    name: "regionInterval below interval",
    text: `${withPeers("members: [a]")}gossip: { interval: 5s, regionInterval: 1s }\n`,
    environment: WITH_SECRET,
    problems: [
      "5:41: gossip.regionInterval must be at least gossip.interval, which is 5000ms, got 1000ms",
    ],
  },
  {
    name: "gossip options out of range",
    text: `${withPeers("members: [a]")}gossip: { interval: 1ms, fanout: 17, maxMessageSize: 1B }\n`,
    environment: WITH_SECRET,
    problems: [
      '5:21: gossip.interval must be a duration from 10ms to 1m, got "1ms"',
      "5:34: gossip.fanout must be a whole number from 1 to 16, got 17",
      '5:54: gossip.maxMessageSize must be a size from 1KiB to 4000000 bytes, such as 256KiB, got "1B"',
    ],
  },

  // Settings for gossip, although nothing uses it.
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

  // The options and limits of a policy with gossip.
  {
    name: "unknown partition",
    text: withPolicyOption("partition: half"),
    environment: WITH_SECRET,
    problems: ['2:31: policies.api.partition must be full or share, got "half"'],
  },
  {
    name: "a region without a weight",
    text: withPolicyOption("regions: { eu: 1 }"),
    environment: { ...WITH_SECRET, TIDEGATE_REGION: "us" },
    problems: [
      '2:29: policies.api.regions must be an object with a weight for the limiter\'s region "us", got ' +
        "{ eu }",
    ],
  },
  {
    name: "weight of 0",
    text: withPolicyOption("regions: { eu: 0 }"),
    environment: { ...WITH_SECRET, TIDEGATE_REGION: "eu" },
    problems: ["2:35: policies.api.regions.eu must be a whole number from 1 to 1000, got 0"],
  },
  {
    name: "limits without support for gossip",
    text: withPeers("members: [a]").replace(
      "policies: {",
      "policies: { jobs: { limits: [{ algorithm: leaky-bucket, rate: 1/s, queue: 1 }] },",
    ),
    environment: WITH_SECRET,
    problems: [
      "2:29: policies.jobs.limits must be token-bucket, fixed-window, sliding-window, " +
        "calendar-window or burst limits, and not soft, " +
        'for coordination "gossip", got a leaky-bucket limit; use coordination "central" for it',
    ],
  },
];

for (const { name, text, environment, problems } of CASES) {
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

  const problems = rejected(await load(GOSSIP_POLICIES, environment));

  assert.deepEqual(
    problems.map((line) => line.replace(/, got .*/s, "")),
    [
      "TIDEGATE_PEERS_PORT must be a port from 1 to 65535, or 0 for any free one",
      `TIDEGATE_PEERS_MEMBERS must be ${MEMBER_LIST}`,
      `TIDEGATE_PEERS_SECRET must be ${SECRET_FORMAT}`,
    ],
  );
  assert.ok(!problems.join().includes("hunter2"));
});
