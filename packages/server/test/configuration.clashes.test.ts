// Settings that are valid alone, but exclude each other. For example, the coordinations "central" and "hybrid" need a
// shared store, and the default store is in memory. Each case has a file, perhaps variables, and the exact messages. A
// message names the position in the file, or the variable that caused the clash.

import assert from "node:assert/strict";
import { test } from "vitest";
import type { Environment } from "../src/config/environment.ts";
import { load, POLICIES, rejected } from "./config/support.ts";

const HYBRID_NEEDS_STORE =
  "hybrid needs a store that nodes share, such as store: redis://127.0.0.1:6379";
const CENTRAL_NEEDS_STORE =
  "central needs a store that nodes share, such as store: redis://127.0.0.1:6379";
const IN_MEMORY = "coordination must be local or gossip with the store in memory";

/** Returns POLICIES with one more option in its policy "api". */
const policyWith = (option: string) => POLICIES.replace("{ limits", `{ ${option}, limits`);

/** Thirteen policies, which are too many for a message to list. */
const MANY_POLICIES = ["api", "login", ..."abcdefghijk"].map(
  (name) => `${name}: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }`,
);

const CLASHES: readonly {
  name: string;
  text: string;
  environment?: Environment;
  problems: string[];
}[] = [
  // Settings that need a shared store.
  {
    name: "central in memory",
    text: `coordination: central\n${POLICIES}`,
    problems: [`tidegate.yaml:1:15: ${IN_MEMORY}, got "central"; ${CENTRAL_NEEDS_STORE}`],
  },
  {
    name: "a policy that is central in memory",
    text: policyWith("coordination: central"),
    problems: [
      `tidegate.yaml:1:34: policies.api.${IN_MEMORY}, got "central"; ${CENTRAL_NEEDS_STORE}`,
    ],
  },
  {
    name: "central in memory, by variable",
    text: POLICIES,
    environment: { TIDEGATE_COORDINATION: "central" },
    problems: [`${IN_MEMORY}, got "central" (from TIDEGATE_COORDINATION); ${CENTRAL_NEEDS_STORE}`],
  },
  {
    name: "memory by variable, central by file",
    text: `store: redis://h\ncoordination: central\n${POLICIES}`,
    environment: { TIDEGATE_STORE: "memory" },
    problems: [
      `tidegate.yaml:2:15: ${IN_MEMORY} (from TIDEGATE_STORE), got "central"; ${CENTRAL_NEEDS_STORE}`,
    ],
  },
  {
    name: "expectedNodes in memory",
    text: `expectedNodes: 3\n${POLICIES}`,
    problems: [
      "tidegate.yaml:1:16: expectedNodes must be left out with the store in memory, got 3; nodes share " +
        "their limits in a store such as store: redis://127.0.0.1:6379",
    ],
  },
  {
    name: "hybrid in memory",
    text: `coordination: hybrid\n${POLICIES}`,
    problems: [`tidegate.yaml:1:15: ${IN_MEMORY}, got "hybrid"; ${HYBRID_NEEDS_STORE}`],
  },
  {
    name: "a policy that is hybrid in memory",
    text: policyWith("coordination: hybrid"),
    problems: [
      `tidegate.yaml:1:34: policies.api.${IN_MEMORY}, got "hybrid"; ${HYBRID_NEEDS_STORE}`,
    ],
  },

  // Options for credit, the units that a node may spend on its own. A central policy has none.
  {
    name: "credit options of a central policy",
    text: `store: redis://h\n${policyWith("maxOvershoot: 0.5")}`,
    problems: [
      'tidegate.yaml:2:34: policies.api.maxOvershoot must be left out: it applies to coordination "hybrid" and ' +
        '"gossip", not to "central", got 0.5',
    ],
  },
  {
    name: "credit options of a central policy, by variable",
    text: `store: redis://h\ncoordination: hybrid\n${policyWith("minCredit: 5")}`,
    environment: { TIDEGATE_COORDINATION: "central" },
    problems: [
      'tidegate.yaml:3:31: policies.api.minCredit must be left out: it applies to coordination "hybrid" and ' +
        '"gossip", not to "central", got 5',
    ],
  },

  // A shared store that nothing needs.
  {
    name: "Redis that no policy uses",
    text: `store: redis://:hunter2@h\ncoordination: local\n${POLICIES}`,
    problems: [
      "tidegate.yaml:1:8: store must be memory if every policy has coordination local or gossip, got " +
        '"redis://***@h"; ' +
        "no policy would use it: set coordination to central or hybrid, or leave the store out",
    ],
  },

  // The default policy must exist.
  {
    name: "unknown default policy",
    text: `defaultPolicy: apo\n${POLICIES}`,
    problems: [
      'tidegate.yaml:1:16: defaultPolicy must be the name of a policy, got "apo"; did you mean api?',
    ],
  },
  {
    name: "unknown default policy without a similar name",
    text: `defaultPolicy: other\n${POLICIES}`,
    problems: [
      'tidegate.yaml:1:16: defaultPolicy must be the name of a policy, got "other"; available policies: api',
    ],
  },
  {
    name: "unknown default policy among many policies",
    text: `defaultPolicy: other\npolicies: { ${MANY_POLICIES.join(", ")} }\n`,
    problems: ['tidegate.yaml:1:16: defaultPolicy must be the name of a policy, got "other"'],
  },
  {
    name: "default policy that is not a name",
    text: `defaultPolicy: [api]\n${POLICIES}`,
    problems: ["tidegate.yaml:1:16: defaultPolicy must be a policy's name, got a list"],
  },
  {
    name: "unknown default policy, by variable",
    text: POLICIES,
    environment: { TIDEGATE_DEFAULT_POLICY: "login" },
    problems: [
      'defaultPolicy must be the name of a policy, got "login" (from TIDEGATE_DEFAULT_POLICY); available policies: api',
    ],
  },
  {
    name: "default policy that is itself invalid",
    text: "defaultPolicy: api\npolicies: { api: { limits: [] } }\n",
    problems: [
      "tidegate.yaml:2:28: policies.api.limits must be a list of 1 to 8 limits such as " +
        "[{ algorithm: token-bucket, capacity: 100, refill: 10/s }], got 0 of them",
    ],
  },

  // The ports must differ. The admin port is 8082 by default.
  {
    name: "two equal ports",
    text: `ports: { http: 9, grpc: 9 }\n${POLICIES}`,
    problems: ["tidegate.yaml:1:25: ports.grpc must differ from ports.http, got 9 for both"],
  },
  {
    name: "port equal to the default of another",
    text: `ports: { http: 8082 }\n${POLICIES}`,
    problems: ["tidegate.yaml:1:16: ports.admin must differ from ports.http, got 8082 for both"],
  },
  {
    name: "two equal ports, by variable",
    text: POLICIES,
    environment: { TIDEGATE_HTTP_PORT: "8082" },
    problems: [
      "ports.admin must differ from ports.http, got 8082 for both (from TIDEGATE_HTTP_PORT)",
    ],
  },
];

for (const { name, text, environment, problems } of CLASHES) {
  test(`rejects: ${name}`, async () => {
    assert.deepEqual(rejected(await load(text, environment)), problems);
  });
}

test("an invalid value causes no second problem about its combination with others", async () => {
  // If the two invalid values fell back to their defaults, memory would clash with central, and 8080 with 8080.
  const text = `store: redis//x\ncoordination: central\nports: { http: x, grpc: 8080 }\n${POLICIES}`;
  const placesAndSettings = rejected(await load(text)).map((line) =>
    line.split(" ").slice(0, 2).join(" "),
  );

  assert.deepEqual(placesAndSettings, [
    "tidegate.yaml:1:8: store",
    "tidegate.yaml:3:16: ports.http",
  ]);
});
