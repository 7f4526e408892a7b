// Mistakes in a policy: in its name, its list of limits, its options, and its overrides, which treat some keys
// differently. Each case has the text of tidegate.yaml, and the exact messages that reject it. A message begins with
// LINE:COLUMN, counted from 1. Mistakes inside a limit are in configuration.bad-limits.test.ts.

import assert from "node:assert/strict";
import { test } from "vitest";
import { load, rejected } from "./config/support.ts";

// The examples and descriptions that several messages share.
const LIMIT = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const LIMIT_NAMED_B = "{ algorithm: token-bucket, capacity: 100, refill: 10/s, name: b }";
const ONE_POLICY = `{ api: { limits: [${LIMIT}] } }`;
const NAME = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';
const SHARE = 'a share such as "80%" or 0.8, above 0 and up to 1';
const INSTANT = 'a time with its offset, such as "2027-01-31T12:00:00Z"';
const OVERRIDES = "policies.api.overrides";
const EFFECT = "an override with a plan, limits, unlimited: true or blocked: true";

/** A policy with overrides. The first is in line 5, and its fields begin in column 9. */
const fileWithOverrides = (...lines: readonly string[]) => {
  const written = lines.map((line) => `      - ${line}\n`).join("");
  return `policies:\n  api:\n    limits: [${LIMIT}]\n    overrides:\n${written}`;
};

/** A policy with one more option, which begins in line 4, column 5. */
const fileWithOption = (line: string) => `policies:\n  api:\n    limits: [${LIMIT}]\n    ${line}\n`;

/** A file of one line, in which `text` begins in column 18. */
const fileWithPolicy = (text: string) => `policies: { api: ${text} }\n`;

const CASES: readonly { name: string; text: string; problems: string[] }[] = [
  // The map of policies, and the keys of a policy.
  {
    name: "policies a list",
    text: "policies: []\n",
    problems: [`1:11: policies must be a map such as ${ONE_POLICY}, got a list`],
  },
  {
    name: "policies empty",
    text: "policies: {}\n",
    problems: [`1:11: policies must have at least one policy, such as ${ONE_POLICY}`],
  },
  {
    name: "policies without a value",
    text: "policies:\n",
    problems: [`1:10: policies must have at least one policy, such as ${ONE_POLICY}`],
  },
  {
    name: "policy a number",
    text: fileWithPolicy("5"),
    problems: [`1:18: policies.api must be a map such as { limits: [${LIMIT}] }, got 5`],
  },
  {
    name: "policy's name",
    text: `policies: { a b: { limits: [${LIMIT}] } }\n`,
    problems: [`1:13: policies["a b"] has an invalid name: write ${NAME}`],
  },
  {
    name: "policy twice",
    text: `policies:\n  a: { limits: [${LIMIT}] }\n  a: { limits: [${LIMIT}] }\n`,
    problems: ["3:3: policies.a is written twice, first in line 2"],
  },
  {
    name: "policy's coordination",
    text: fileWithPolicy(`{ coordination: hibrid, limits: [${LIMIT}] }`),
    problems: [
      '1:34: policies.api.coordination must be local, central, hybrid or gossip, got "hibrid"; did you mean hybrid?',
    ],
  },
  {
    name: "timeout without a store",
    text: fileWithPolicy(`{ coordination: local, timeout: 20ms, limits: [${LIMIT}] }`),
    problems: [
      '1:50: policies.api.timeout must be left out for coordination "local", which uses no store, got "20ms"',
    ],
  },
  {
    name: "unsupported option",
    text: fileWithPolicy(`{ priority: 1, limits: [${LIMIT}] }`),
    problems: [
      '1:20: unknown key "priority" of policies.api; expected one of limits, plans, coordination, nearLimit, ' +
        "thresholds, shadow, " +
        "blockFor, idTtl, overrides, timeout, onStoreFailure, maxOvershoot, minCredit, " +
        "partition, regions, overridesFile",
    ],
  },

  // The list of limits.
  {
    name: "limits misspelt",
    text: fileWithPolicy(`{ limit: [${LIMIT}] }`),
    problems: [
      `1:13: policies.api.limits is missing: write a list of 1 to 8 limits such as [${LIMIT}]`,
      '1:20: unknown key "limit" of policies.api; did you mean "limits"?',
    ],
  },
  {
    name: "limits a map",
    text: fileWithPolicy(`{ limits: ${LIMIT} }`),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got a map`,
    ],
  },
  {
    name: "no limits",
    text: fileWithPolicy("{ limits: [] }"),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 0 of them`,
    ],
  },
  {
    name: "nine limits",
    text: fileWithPolicy(`{ limits: [${Array(9).fill(LIMIT).join(", ")}] }`),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 9 of them`,
    ],
  },
  {
    name: "two limits with one name",
    text: fileWithPolicy(
      "{ limits: [{ algorithm: fixed-window, limit: 1, window: 1s, name: a }, " +
        "{ algorithm: fixed-window, limit: 2, window: 1m, name: a }] }",
    ),
    problems: ['1:28: policies.api.limits must have unique names, got "a" twice'],
  },

  // The options of a policy.
  {
    name: "nearLimit 0",
    text: fileWithOption("nearLimit: 0"),
    problems: [`4:16: policies.api.nearLimit must be ${SHARE}, got 0`],
  },
  {
    name: "nearLimit 80",
    text: fileWithOption("nearLimit: 80"),
    problems: [`4:16: policies.api.nearLimit must be ${SHARE}, got 80`],
  },
  {
    name: "nearLimit above 1",
    text: fileWithOption("nearLimit: 120%"),
    problems: [`4:16: policies.api.nearLimit must be ${SHARE}, got "120%"`],
  },
  {
    name: "shadow",
    text: fileWithOption("shadow: on"),
    problems: ['4:13: policies.api.shadow must be true or false, got "on"'],
  },
  {
    name: "idTtl without unit",
    text: fileWithOption("idTtl: 60"),
    problems: [
      '4:12: policies.api.idTtl must be a duration with its unit, such as "60s" or "60ms", got 60',
    ],
  },
  {
    name: "idTtl too long",
    text: fileWithOption("idTtl: 25h"),
    problems: ['4:12: policies.api.idTtl must be a duration of at most 1d, got "25h"'],
  },
  {
    name: "timeout without unit",
    text: fileWithOption("timeout: 50"),
    problems: [
      '4:14: policies.api.timeout must be a duration with its unit, such as "500ms", "10s", "1m", "2h" or "1d", got 50',
    ],
  },
  {
    name: "timeout too long",
    text: fileWithOption("timeout: 2s"),
    problems: ['4:14: policies.api.timeout must be a duration of at most 1s, got "2s"'],
  },
  {
    name: "onStoreFailure misspelt",
    text: fileWithOption("onStoreFailure: alow"),
    problems: [
      '4:21: policies.api.onStoreFailure must be allow, deny, local or share, got "alow"; did you mean allow?',
    ],
  },
  {
    name: "onStoreFailure as a boolean",
    text: fileWithOption("onStoreFailure: true"),
    problems: ["4:21: policies.api.onStoreFailure must be allow, deny, local or share, got true"],
  },
  {
    name: "maxOvershoot in percent",
    text: fileWithOption("maxOvershoot: 5%"),
    problems: [
      '4:19: policies.api.maxOvershoot must be a number above 0, and at most 1, got "5%" (write 0.25 for 25 %)',
    ],
  },
  {
    name: "options of hybrid without hybrid",
    text: fileWithOption("maxOvershoot: 0.1\n    minCredit: 5"),
    problems: [
      '4:19: policies.api.maxOvershoot must be left out: it applies to coordination "hybrid" and "gossip", ' +
        'not to "local", got 0.1',
      '5:16: policies.api.minCredit must be left out: it applies to coordination "hybrid" and "gossip", ' +
        'not to "local", got 5',
    ],
  },
  {
    name: "a setting misspelt",
    text: fileWithOption("override: []"),
    problems: ['4:5: unknown key "override" of policies.api; did you mean "overrides"?'],
  },

  // Overrides: their shape and their keys.
  {
    name: "overrides a map",
    text: fileWithOption("overrides: { key: a }"),
    problems: [
      `4:16: ${OVERRIDES} must be a list of overrides such as [{ key: "user:vip-*", unlimited: true }], got a map`,
    ],
  },
  {
    name: "an override a string",
    text: fileWithOverrides("user:vip-*"),
    problems: [
      `5:9: ${OVERRIDES}[0] must be a map such as { key: "user:vip-*", unlimited: true }, got a string`,
    ],
  },
  {
    name: "override without a key",
    text: fileWithOverrides("{ blocked: true }"),
    problems: [
      `5:9: ${OVERRIDES}[0].key is missing: write a key or pattern of 1 to 1024 characters`,
    ],
  },
  {
    name: "an empty key",
    text: fileWithOverrides('{ key: "", blocked: true }'),
    problems: [
      `5:16: ${OVERRIDES}[0].key must be a key or pattern of 1 to 1024 characters, got ""`,
    ],
  },
  {
    name: "a key with two stars",
    text: fileWithOverrides("{ key: u*r*, blocked: true }"),
    problems: [`5:16: ${OVERRIDES}[0].key must be a key, or a pattern with one "*", got "u*r*"`],
  },

  // Overrides: their effect and their end.
  {
    name: "override with a misspelt effect",
    text: fileWithOverrides("{ key: a, unlimted: true }"),
    problems: [
      `5:9: ${OVERRIDES}[0] must be ${EFFECT}, got { key }`,
      `5:19: unknown key "unlimted" of ${OVERRIDES}[0]; did you mean "unlimited"?`,
    ],
  },
  {
    name: "override with a wrong plan below its block",
    text: fileWithOverrides("{ key: a, plan: gold, blocked: true }"),
    problems: [`5:25: ${OVERRIDES}[0].plan must be left out: the policy has no plans, got "gold"`],
  },
  {
    name: "override with an effect of false",
    text: fileWithOverrides("{ key: a, unlimited: false }", "{ key: b, blocked: 1 }"),
    problems: [
      `5:9: ${OVERRIDES}[0] must be ${EFFECT}, got { key, unlimited: false }`,
      `6:28: ${OVERRIDES}[1].blocked must be true or false, got 1`,
    ],
  },
  {
    name: "until without offset",
    text: fileWithOverrides("{ key: a, blocked: true, until: 2027-01-01T00:00:00 }"),
    problems: [`5:41: ${OVERRIDES}[0].until must be ${INSTANT}, got "2027-01-01T00:00:00"`],
  },
  {
    name: "until as a number",
    text: fileWithOverrides("{ key: a, blocked: true, until: 1798761600 }"),
    problems: [`5:41: ${OVERRIDES}[0].until must be ${INSTANT}, got 1798761600`],
  },
  {
    name: "until with an impossible date",
    text: fileWithOverrides("{ key: a, blocked: true, until: 2027-02-30T00:00:00Z }"),
    problems: [`5:41: ${OVERRIDES}[0].until must be ${INSTANT}, got "2027-02-30T00:00:00Z"`],
  },

  // Overrides: their limits.
  {
    name: "invalid limits of an override",
    text: fileWithOverrides(
      "{ key: a, limits: [{ algorithm: fixed-window, limit: -1, window: 5 }] }",
    ),
    problems: [
      `5:62: ${OVERRIDES}[0].limits[0].limit must be 0 or a positive integer, got -1 ` +
        "(to deny all requests, use a window with limit: 0; to allow all, an override with unlimited: true)",
      `5:74: ${OVERRIDES}[0].limits[0].window must be a duration with its unit, ` +
        'such as "5s" or "5ms", got 5',
    ],
  },
  {
    name: "empty limits of an override",
    text: fileWithOverrides("{ key: a, limits: [] }"),
    problems: [
      `5:27: ${OVERRIDES}[0].limits must be a list of 1 to 8 limits such as [${LIMIT}], got 0 of them`,
    ],
  },
  {
    name: "override with two limits of one name",
    text: fileWithOverrides(`{ key: a, limits: [${LIMIT_NAMED_B}, ${LIMIT_NAMED_B}] }`),
    problems: [`5:27: ${OVERRIDES}[0].limits must have unique names, got "b" twice`],
  },
  {
    name: "override with only, but without limits",
    text: fileWithOverrides("{ key: a, only: true, blocked: true }"),
    problems: [`5:25: ${OVERRIDES}[0].only must be left out unless there are limits, got true`],
  },

  // Overrides: repeated keys, and IP addresses.
  {
    name: "two overrides with one key",
    text: fileWithOverrides(
      "{ key: a, blocked: true }",
      "{ key: b, blocked: true }",
      "{ key: a, unlimited: true }",
    ),
    problems: [`7:16: ${OVERRIDES}[2].key "a" is written twice, first in line 5`],
  },
  {
    name: "two notations of one IP range",
    text: fileWithOverrides(
      "{ key: 10.1.2.3, blocked: true }",
      '{ key: "::ffff:10.1.2.3", blocked: true }',
    ),
    problems: [`6:16: ${OVERRIDES}[1].key "::ffff:10.1.2.3" is written twice, first in line 5`],
  },
  {
    name: "a single IPv6 address",
    text: fileWithOverrides('{ key: "2001:db8::9", blocked: true }'),
    problems: [
      `5:16: ${OVERRIDES}[0].key must be "2001:db8::/64", because IPv6 clients are counted by /64, ` +
        'or "2001:db8::9/128" if your keys are single addresses, got "2001:db8::9"',
    ],
  },

  // All problems are reported at once, in the order of the file.
  {
    name: "problems of overrides and limits together",
    text: `policies:
  api:
    limits: [5]
    overrides:
      - key: a
        until: x
        blocked: true
      - key: a
        limits: 7
`,
    problems: [
      `3:14: policies.api.limits[0] must be a map such as ${LIMIT}, got 5`,
      `6:16: ${OVERRIDES}[0].until must be ${INSTANT}, got "x"`,
      `8:14: ${OVERRIDES}[1].key "a" is written twice, first in line 5`,
      `9:17: ${OVERRIDES}[1].limits must be a list of 1 to 8 limits such as [${LIMIT}], got 7`,
    ],
  },
];

for (const { name, text, problems } of CASES) {
  test(`rejects: ${name}`, async () => {
    const expected = problems.map((line) => `tidegate.yaml:${line}`);
    assert.deepEqual(rejected(await load(text)), expected);
  });
}
