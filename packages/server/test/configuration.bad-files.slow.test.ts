// Mistakes in the YAML of a configuration, and in its settings outside `policies`. Each case has the text of
// tidegate.yaml, and the exact messages that reject it. A message begins with LINE:COLUMN, counted from 1. POLICIES is
// one valid line, so a setting after it is in line 2.
// Needs its own process: it listens for warnings of the process.

import assert from "node:assert/strict";
import { test } from "vitest";
import { load, POLICIES, rejected } from "./config/support.ts";

// The examples and descriptions that several messages share.
const LIMIT = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const EXAMPLE_POLICIES = `policies: { api: { limits: [${LIMIT}] } }`;
const EXAMPLE_FILE = `{ ${EXAMPLE_POLICIES} }`;
const STORES =
  "memory, redis://host:6379, rediss://user:password@host:6379/0 (TLS), " +
  "unix:///run/redis.sock, redis+cluster://host:7000,host:7000 " +
  "or redis+sentinel://host:26379,host:26379/master-name";
const DURATION = 'a duration such as "500ms", "10s", "1m", "2h" or "1d"';
const DURATION_WITH_UNIT = 'a duration with its unit, such as "500ms", "10s", "1m", "2h" or "1d"';
const HOST = 'an IP address or host name without a port, such as 127.0.0.1, 0.0.0.0 or "::"';
const PORT = "a port from 1 to 65535, or 0 for any free one";

const CASES: readonly { name: string; text: string; problems: string[] }[] = [
  // The file as a whole.
  {
    name: "empty",
    text: "",
    problems: ["1:1: the file is empty: write at least `policies`, as in docs/configuration.md"],
  },
  {
    name: "only a comment",
    text: "# nothing\n",
    problems: ["1:1: the file is empty: write at least `policies`, as in docs/configuration.md"],
  },
  {
    name: "a list",
    text: "- 1\n",
    problems: [`1:1: the file must be a map such as ${EXAMPLE_FILE}, got a list`],
  },
  {
    name: "a string",
    text: "memory\n",
    problems: [`1:1: the file must be a map such as ${EXAMPLE_FILE}, got a string`],
  },
  {
    name: "a number",
    text: "7\n",
    problems: [`1:1: the file must be a map such as ${EXAMPLE_FILE}, got 7`],
  },
  {
    name: "no policies",
    text: "store: memory\n",
    problems: [`1:1: policies is missing: write at least one, such as ${EXAMPLE_POLICIES}`],
  },

  // Keys and aliases.
  {
    name: "unknown key",
    text: `${POLICIES}polices: {}\n`,
    problems: ['2:1: unknown key "polices"; did you mean "policies"?'],
  },
  {
    name: "unknown key without a similar one",
    text: `${POLICIES}metrics: true\n`,
    problems: [
      '2:1: unknown key "metrics"; expected one of policies, applications, defaultPolicy, region, store, redis, ' +
        "coordination, expectedNodes, maxMemory, host, ports, reusePort, peers, gossip, envoy, forwardAuth, socket, " +
        "resp, access, tls, tracing, log, webhook, drain, data, history",
    ],
  },
  {
    name: "key twice",
    text: `${POLICIES}host: localhost\nhost: b\n`,
    problems: ["3:1: host is written twice, first in line 2"],
  },
  {
    name: "merge key",
    text: `<<: {}\n${POLICIES}`,
    problems: ["1:1: << is a merge key, which YAML 1.2 does not have: write the keys out"],
  },
  {
    name: "alias to nothing",
    text: `${POLICIES}host: *h\n`,
    problems: ["2:7: *h is undefined: there is no &h above it"],
  },
  {
    name: "a list as a key",
    text: `${POLICIES}[a]: 1\n`,
    problems: ["2:1: a key must be a string, and not a map, a list or an alias"],
  },

  // Syntax.
  {
    name: "tab",
    text: `policies:\n\tapi: 1\n`,
    problems: ["2:1: YAML cannot be indented with tabs: use spaces"],
  },
  {
    name: "open bracket",
    text: "policies: [1, 2\nstore: memory\n",
    problems: [
      "2:1: not valid YAML: close the bracket or quote before this line, or indent the line",
    ],
  },
  {
    name: "open quote",
    text: "store: 'memory\n",
    problems: [
      "2:1: not valid YAML: close the bracket or quote before this line, or indent the line",
    ],
  },
  {
    name: "reserved character",
    text: "store: @x\n",
    problems: [
      "1:8: not valid YAML: bad indentation of a mapping entry: " +
        'check the spaces, and quote a string that has ": " or starts with @',
    ],
  },
  {
    name: "two documents",
    text: `${POLICIES}---\n${POLICIES}`,
    problems: ["2:1: the file must contain a single YAML document: remove `---`"],
  },
  {
    name: "older version of YAML",
    text: `%YAML 1.1\n---\n${POLICIES}`,
    problems: ["1:1: the file must be YAML 1.2, got %YAML 1.1: remove that line"],
  },
  {
    name: "tag",
    text: `${POLICIES}host: !x a\n`,
    problems: ["2:7: tags such as ! and !! are not supported: !x"],
  },
  {
    name: "binary",
    text: `${POLICIES}host: !!binary aGk=\n`,
    problems: ["2:7: tags such as ! and !! are not supported: !!binary"],
  },
  {
    name: "CRLF keeps columns",
    text: `${POLICIES.trimEnd()}\r\nport: 1\r\n`,
    problems: ['2:1: unknown key "port"; did you mean "ports"?'],
  },
  {
    name: "byte order mark",
    text: `\ufeffstore: memroy\n${POLICIES}`,
    problems: [`1:8: store must be ${STORES}, got "memroy"; did you mean memory?`],
  },

  // The store and the coordination. No message shows the password of a URL.
  {
    name: "store misspelt",
    text: `${POLICIES}store: memroy\n`,
    problems: [`2:8: store must be ${STORES}, got "memroy"; did you mean memory?`],
  },
  {
    name: "store empty",
    text: `${POLICIES}store:\n`,
    problems: [`2:7: store must be ${STORES}, got nothing`],
  },
  {
    name: "store a map",
    text: `${POLICIES}store: { redis: x }\n`,
    problems: [`2:8: store must be ${STORES}, got a map`],
  },
  ...[
    { url: "postgresql://u:secret@h/db", entryPoint: "postgres" },
    { url: "sqlite:limits.db", entryPoint: "sqlite" },
  ].map(({ url, entryPoint }) => ({
    name: `store of the library: ${url}`,
    text: `${POLICIES}store: ${url}\n`,
    problems: [
      "2:8: store cannot be a database: only the library has that store, " +
        `in "tidegate/${entryPoint}"; ` +
        "use Redis, or use memory, which the service can save to disk",
    ],
  })),
  {
    name: "unsupported store",
    text: `${POLICIES}store: mysql://u:secret@h/db\n`,
    problems: [
      "2:8: store must be a Redis URL such as redis://host:6379, rediss://user:password@host:6379/0, " +
        "unix:///run/redis.sock, " +
        "redis+cluster://host1:7000,host2:7000 or redis+sentinel://host1:26379,host2:26379/master-name, " +
        'got "mysql://***@h/db"',
    ],
  },
  {
    name: "sentinels without a name",
    text: `${POLICIES}store: redis+sentinel://:secret@h:26379\n`,
    problems: [
      '2:8: store must be redis+sentinel://hosts/master-name, with the name, got "redis+sentinel://***@h:26379"',
    ],
  },
  {
    name: "coordination",
    text: `${POLICIES}coordination: centrall\n`,
    problems: [
      '2:15: coordination must be local, central, hybrid or gossip, got "centrall"; did you mean central?',
    ],
  },

  // The host and the ports.
  {
    name: "host with port",
    text: `${POLICIES}host: 127.0.0.1:80\n`,
    problems: [`2:7: host must be ${HOST}, got "127.0.0.1:80"`],
  },
  {
    name: "host out of range",
    text: `${POLICIES}host: 127.0.0.256\n`,
    problems: [`2:7: host must be ${HOST}, got "127.0.0.256"`],
  },
  {
    name: "host a number",
    text: `${POLICIES}host: 5\n`,
    problems: [`2:7: host must be ${HOST}, got 5`],
  },
  {
    name: "ports a number",
    text: `${POLICIES}ports: 8080\n`,
    problems: [
      "2:8: ports must be a map such as { http: 8080, grpc: 8081, admin: 8082 }, got 8080",
    ],
  },
  {
    name: "port too high",
    text: `${POLICIES}ports: { http: 65536 }\n`,
    problems: [`2:16: ports.http must be ${PORT}, got 65536`],
  },
  {
    name: "port negative",
    text: `${POLICIES}ports: { grpc: -1 }\n`,
    problems: [`2:16: ports.grpc must be ${PORT}, got -1`],
  },
  {
    name: "port a string",
    text: `${POLICIES}ports: { admin: "8082" }\n`,
    problems: [`2:17: ports.admin must be ${PORT}, got "8082"; remove the quotes`],
  },
  {
    name: "port a fraction",
    text: `${POLICIES}ports: { http: 80.5 }\n`,
    problems: [`2:16: ports.http must be ${PORT}, got 80.5`],
  },
  {
    name: "unknown port",
    text: `${POLICIES}ports: { metrics: 1 }\n`,
    problems: ['2:10: unknown key "metrics" of ports; expected one of http, grpc, admin'],
  },

  // The log.
  {
    name: "log level",
    text: `${POLICIES}log: { level: warning }\n`,
    problems: ['2:15: log.level must be debug, info, warn, error or silent, got "warning"'],
  },
  {
    name: "log level misspelt",
    text: `${POLICIES}log: { level: eror }\n`,
    problems: [
      '2:15: log.level must be debug, info, warn, error or silent, got "eror"; did you mean error?',
    ],
  },
  {
    name: "log a word",
    text: `${POLICIES}log: debug\n`,
    problems: ["2:6: log must be a map such as { level: info }, got a string"],
  },

  // The time to finish calls at a stop.
  {
    name: "drain without unit",
    text: `${POLICIES}drain: { timeout: 10 }\n`,
    problems: [`2:19: drain.timeout must be ${DURATION_WITH_UNIT}, got 10`],
  },
  {
    name: "drain with an unsupported unit",
    text: `${POLICIES}drain: { timeout: 10x }\n`,
    problems: [
      `2:19: drain.timeout must be ${DURATION}, got "10x" (read "10", but "x" is not a unit)`,
    ],
  },
  {
    name: "drain too long",
    text: `${POLICIES}drain: { timeout: 2h }\n`,
    problems: ['2:19: drain.timeout must be a duration from 1ms to 1h, got "2h"'],
  },

  // The number of nodes.
  {
    name: "expectedNodes as a word",
    text: `${POLICIES}expectedNodes: three\n`,
    problems: ['2:16: expectedNodes must be a whole number from 1 to 10000, got "three"'],
  },
  {
    name: "expectedNodes 0",
    text: `${POLICIES}expectedNodes: 0\n`,
    problems: ["2:16: expectedNodes must be a whole number from 1 to 10000, got 0"],
  },
  {
    name: "expectedNodes without a shared store",
    text: `${POLICIES}expectedNodes: 3\n`,
    problems: [
      "2:16: expectedNodes must be left out with the store in memory, got 3; nodes share their limits in a store " +
        "such as store: redis://127.0.0.1:6379",
    ],
  },
  {
    name: "too many nodes",
    text: `${POLICIES}expectedNodes: 10001\n`,
    problems: ["2:16: expectedNodes must be a whole number from 1 to 10000, got 10001"],
  },

  // Saved data.
  {
    name: "a data directory that is no name",
    text: `${POLICIES}data: { directory: 7 }\n`,
    problems: ["2:20: data.directory must be the name of a directory, got 7"],
  },
];

for (const { name, text, problems } of CASES) {
  test(`rejects: ${name}`, async () => {
    const expected = problems.map((line) => `tidegate.yaml:${line}`);
    assert.deepEqual(rejected(await load(text)), expected);
  });
}
