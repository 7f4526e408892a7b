// Valid settings that exclude each other: coordinations and stores, credit options, ports, the default policy.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { load, POLICIES, rejected } from "./config/support.ts";

const HYBRID = "hybrid needs a store that nodes share, such as store: redis://127.0.0.1:6379";
const CENTRAL = "central needs a store that nodes share, such as store: redis://127.0.0.1:6379";
const IN_MEMORY = "coordination must be local or gossip with the store in memory";
const policyOf = (coordination: string) =>
  POLICIES.replace("{ limits", `{ coordination: ${coordination}, limits`);
const NAMES = ["api", "login", ..."abcdefghijk"];
const many = NAMES.map(
  (name) => `${name}: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }`,
);
const clashes: readonly (readonly [string, string, Environment, ...string[]])[] = [
  [
    "central in memory",
    `coordination: central\n${POLICIES}`,
    {},
    `tidegate.yaml:1:15: ${IN_MEMORY}, got "central"; ${CENTRAL}`,
  ],
  [
    "a policy that is central in memory",
    policyOf("central"),
    {},
    `tidegate.yaml:1:34: policies.api.${IN_MEMORY}, got "central"; ${CENTRAL}`,
  ],
  [
    "central in memory, by variable",
    POLICIES,
    { TIDEGATE_COORDINATION: "central" },
    `${IN_MEMORY}, got "central" (from TIDEGATE_COORDINATION); ${CENTRAL}`,
  ],
  [
    "memory by variable, central by file",
    `store: redis://h\ncoordination: central\n${POLICIES}`,
    { TIDEGATE_STORE: "memory" },
    `tidegate.yaml:2:15: ${IN_MEMORY} (from TIDEGATE_STORE), ` + `got "central"; ${CENTRAL}`,
  ],
  [
    "expectedNodes in memory",
    `expectedNodes: 3\n${POLICIES}`,
    {},
    "tidegate.yaml:1:16: expectedNodes must be left out with the store in memory, got 3; nodes share " +
      "their limits in a store such as store: redis://127.0.0.1:6379",
  ],
  [
    "hybrid in memory",
    `coordination: hybrid\n${POLICIES}`,
    {},
    `tidegate.yaml:1:15: ${IN_MEMORY}, got "hybrid"; ${HYBRID}`,
  ],
  [
    "a policy that is hybrid in memory",
    policyOf("hybrid"),
    {},
    `tidegate.yaml:1:34: policies.api.${IN_MEMORY}, got "hybrid"; ${HYBRID}`,
  ],
  [
    "credit options of a central policy",
    `store: redis://h\n${policyOf("local, maxOvershoot: 0.5").replace("coordination: local, ", "")}`,
    {},
    'tidegate.yaml:2:34: policies.api.maxOvershoot must be left out: it applies to coordination "hybrid" and ' +
      '"gossip", not to "central", got 0.5',
  ],
  [
    "credit options of a central policy, by variable",
    `store: redis://h\ncoordination: hybrid\n${POLICIES.replace("{ limits", "{ minCredit: 5, limits")}`,
    { TIDEGATE_COORDINATION: "central" },
    'tidegate.yaml:3:31: policies.api.minCredit must be left out: it applies to coordination "hybrid" and ' +
      '"gossip", not to "central", got 5',
  ],
  [
    "Redis that no policy uses",
    `store: redis://:hunter2@h\ncoordination: local\n${POLICIES}`,
    {},
    "tidegate.yaml:1:8: store must be memory if every policy has coordination local or gossip, got " +
      '"redis://***@h"; ' +
      "no policy would use it: set coordination to central or hybrid, or leave the store out",
  ],
  [
    "unknown default policy",
    `defaultPolicy: apo\n${POLICIES}`,
    {},
    'tidegate.yaml:1:16: defaultPolicy must be the name of a policy, got "apo"; did you mean api?',
  ],
  [
    "unknown default policy without a similar name",
    `defaultPolicy: other\n${POLICIES}`,
    {},
    'tidegate.yaml:1:16: defaultPolicy must be the name of a policy, got "other"; available policies: api',
  ],
  [
    "unknown default policy among many policies",
    `defaultPolicy: other\npolicies: { ${many.join(", ")} }\n`,
    {},
    'tidegate.yaml:1:16: defaultPolicy must be the name of a policy, got "other"',
  ],
  [
    "default policy that is not a name",
    `defaultPolicy: [api]\n${POLICIES}`,
    {},
    "tidegate.yaml:1:16: defaultPolicy must be a policy's name, got a list",
  ],
  [
    "unknown default policy, by variable",
    POLICIES,
    { TIDEGATE_DEFAULT_POLICY: "login" },
    'defaultPolicy must be the name of a policy, got "login" (from TIDEGATE_DEFAULT_POLICY); available policies: api',
  ],
  [
    "default policy that is itself invalid",
    "defaultPolicy: api\npolicies: { api: { limits: [] } }\n",
    {},
    "tidegate.yaml:2:28: policies.api.limits must be a list of 1 to 8 limits such as " +
      "[{ algorithm: token-bucket, capacity: 100, refill: 10/s }], got 0 of them",
  ],
  [
    "two equal ports",
    `ports: { http: 9, grpc: 9 }\n${POLICIES}`,
    {},
    "tidegate.yaml:1:25: ports.grpc must differ from ports.http, got 9 for both",
  ],
  [
    "port equal to the default of another",
    `ports: { http: 8082 }\n${POLICIES}`,
    {},
    "tidegate.yaml:1:16: ports.admin must differ from ports.http, got 8082 for both",
  ],
  [
    "two equal ports, by variable",
    POLICIES,
    { TIDEGATE_HTTP_PORT: "8082" },
    "ports.admin must differ from ports.http, got 8082 for both (from TIDEGATE_HTTP_PORT)",
  ],
];

for (const [name, text, environment, ...expected] of clashes) {
  test(`rejects: ${name}`, async () => {
    assert.deepEqual(rejected(await load(text, environment)), expected);
  });
}

test("an invalid value causes no second problem about its combination with others", async () => {
  const text = `store: redis//x\ncoordination: central\nports: { http: x, grpc: 8080 }\n${POLICIES}`;
  const positions = rejected(await load(text)).map((line) => line.split(" ").slice(0, 2).join(" "));
  assert.deepEqual(positions, ["tidegate.yaml:1:8: store", "tidegate.yaml:3:16: ports.http"]);
});
