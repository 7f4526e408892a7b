// Every way in which a policy can be wrong beside its limits, with the exact message and the position that it names.

import assert from "node:assert/strict";
import { test } from "vitest";
import { load, rejected } from "./config/support.ts";

const LIMIT = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const ONE_POLICY = `{ api: { limits: [${LIMIT}] } }`;
const NAME = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';
const SHARE = 'a share such as "80%" or 0.8, above 0 and up to 1';
const INSTANT = 'a time with its offset, such as "2027-01-31T12:00:00Z"';
const PATH = "policies.api.overrides";
const EFFECT = "an override with exactly one of plan or limits, unlimited: true and blocked: true";

/** A policy with overrides. The first is in line 5, and its fields begin in column 9. */
const overrides = (...lines: readonly string[]) => {
  const written = lines.map((line) => `      - ${line}\n`).join("");
  return `policies:\n  api:\n    limits: [${LIMIT}]\n    overrides:\n${written}`;
};
/** A policy with one more setting in line 4. Its value is in column 5 + the length of its name + 2. */
const setting = (line: string) => `policies:\n  api:\n    limits: [${LIMIT}]\n    ${line}\n`;
const policy = (text: string) => `policies: { api: ${text} }\n`;

/** Each problem begins with its line and column. */
const CASES: readonly { name: string; text: string; problems: string[] }[] = [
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
    text: policy("5"),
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
    text: policy(`{ coordination: hibrid, limits: [${LIMIT}] }`),
    problems: [
      '1:34: policies.api.coordination must be local, central, hybrid or gossip, got "hibrid"; did you mean hybrid?',
    ],
  },
  {
    name: "timeout without a store",
    text: policy(`{ coordination: local, timeout: 20ms, limits: [${LIMIT}] }`),
    problems: [
      '1:50: policies.api.timeout must be left out for coordination "local", which uses no store, got "20ms"',
    ],
  },
  {
    name: "unsupported option",
    text: policy(`{ priority: 1, limits: [${LIMIT}] }`),
    problems: [
      '1:20: unknown key "priority" of policies.api; expected one of limits, plans, coordination, nearLimit, ' +
        "thresholds, shadow, " +
        "blockFor, idTtl, overrides, timeout, onStoreFailure, maxOvershoot, minCredit, " +
        "partition, regions, overridesFile",
    ],
  },
  {
    name: "limits misspelt",
    text: policy(`{ limit: [${LIMIT}] }`),
    problems: [
      `1:13: policies.api.limits is missing: write a list of 1 to 8 limits such as [${LIMIT}]`,
      '1:20: unknown key "limit" of policies.api; did you mean "limits"?',
    ],
  },
  {
    name: "limits a map",
    text: policy(`{ limits: ${LIMIT} }`),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got a map`,
    ],
  },
  {
    name: "no limits",
    text: policy("{ limits: [] }"),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 0 of them`,
    ],
  },
  {
    name: "nine limits",
    text: policy(`{ limits: [${Array(9).fill(LIMIT).join(", ")}] }`),
    problems: [
      `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 9 of them`,
    ],
  },
  {
    name: "two limits with one name",
    text: policy(
      "{ limits: [{ algorithm: fixed-window, limit: 1, window: 1s, name: a }, " +
        "{ algorithm: fixed-window, limit: 2, window: 1m, name: a }] }",
    ),
    problems: ['1:28: policies.api.limits must have unique names, got "a" twice'],
  },
  // Settings of a policy.
  {
    name: "near 0",
    text: setting("nearLimit: 0"),
    problems: [`4:16: policies.api.nearLimit must be ${SHARE}, got 0`],
  },
  {
    name: "near 80",
    text: setting("nearLimit: 80"),
    problems: [`4:16: policies.api.nearLimit must be ${SHARE}, got 80`],
  },
  {
    name: "nearLimit above 1",
    text: setting("nearLimit: 120%"),
    problems: [`4:16: policies.api.nearLimit must be ${SHARE}, got "120%"`],
  },
  {
    name: "shadow",
    text: setting("shadow: on"),
    problems: ['4:13: policies.api.shadow must be true or false, got "on"'],
  },
  {
    name: "idTtl without unit",
    text: setting("idTtl: 60"),
    problems: [
      '4:12: policies.api.idTtl must be a duration with its unit, such as "60s" or "60ms", got 60',
    ],
  },
  {
    name: "idTtl too long",
    text: setting("idTtl: 25h"),
    problems: ['4:12: policies.api.idTtl must be a duration of at most 1d, got "25h"'],
  },
  {
    name: "timeout without unit",
    text: setting("timeout: 50"),
    problems: [
      '4:14: policies.api.timeout must be a duration with its unit, such as "500ms", "10s", "1m", "2h" or "1d", got 50',
    ],
  },
  {
    name: "timeout too long",
    text: setting("timeout: 2s"),
    problems: ['4:14: policies.api.timeout must be a duration of at most 1s, got "2s"'],
  },
  {
    name: "onStoreFailure misspelt",
    text: setting("onStoreFailure: alow"),
    problems: [
      '4:21: policies.api.onStoreFailure must be allow, deny, local or share, got "alow"; did you mean allow?',
    ],
  },
  {
    name: "onStoreFailure as a boolean",
    text: setting("onStoreFailure: true"),
    problems: ["4:21: policies.api.onStoreFailure must be allow, deny, local or share, got true"],
  },
  {
    name: "maxOvershoot in percent",
    text: setting("maxOvershoot: 5%"),
    problems: [
      '4:19: policies.api.maxOvershoot must be a number above 0, and at most 1, got "5%" (write 0.25 for 25 %)',
    ],
  },
  {
    name: "options of hybrid without hybrid",
    text: setting("maxOvershoot: 0.1\n    minCredit: 5"),
    problems: [
      '4:19: policies.api.maxOvershoot must be left out: it applies to coordination "hybrid" and "gossip", ' +
        'not to "local", got 0.1',
      '5:16: policies.api.minCredit must be left out: it applies to coordination "hybrid" and "gossip", ' +
        'not to "local", got 5',
    ],
  },
  {
    name: "a setting misspelt",
    text: setting("override: []"),
    problems: ['4:5: unknown key "override" of policies.api; did you mean "overrides"?'],
  },
  // Overrides.
  {
    name: "overrides a map",
    text: setting("overrides: { key: a }"),
    problems: [
      `4:16: ${PATH} must be a list of overrides such as [{ key: "user:vip-*", unlimited: true }], got a map`,
    ],
  },
  {
    name: "an override a string",
    text: overrides("user:vip-*"),
    problems: [
      `5:9: ${PATH}[0] must be a map such as { key: "user:vip-*", unlimited: true }, got a string`,
    ],
  },
  {
    name: "override without a key",
    text: overrides("{ blocked: true }"),
    problems: [`5:9: ${PATH}[0].key is missing: write a key or pattern of 1 to 1024 characters`],
  },
  {
    name: "an empty key",
    text: overrides('{ key: "", blocked: true }'),
    problems: [`5:16: ${PATH}[0].key must be a key or pattern of 1 to 1024 characters, got ""`],
  },
  {
    name: "a key with two stars",
    text: overrides("{ key: u*r*, blocked: true }"),
    problems: [`5:16: ${PATH}[0].key must be a key, or a pattern with one "*", got "u*r*"`],
  },
  {
    name: "override with a misspelt effect",
    text: overrides("{ key: a, unlimted: true }"),
    problems: [
      `5:9: ${PATH}[0] must be ${EFFECT}, got {"key":"a"}`,
      `5:19: unknown key "unlimted" of ${PATH}[0]; did you mean "unlimited"?`,
    ],
  },
  {
    name: "override with two effects",
    text: overrides("{ key: a, unlimited: true, blocked: true }"),
    problems: [
      `5:9: ${PATH}[0] must be ${EFFECT}, got {"key":"a","unlimited":true,"blocked":true}`,
    ],
  },
  {
    name: "override with an effect of false",
    text: overrides("{ key: a, unlimited: false }", "{ key: b, blocked: 1 }"),
    problems: [
      `5:9: ${PATH}[0] must be ${EFFECT}, got {"key":"a","unlimited":false}`,
      `6:28: ${PATH}[1].blocked must be true or false, got 1`,
    ],
  },
  {
    name: "until without offset",
    text: overrides("{ key: a, blocked: true, until: 2027-01-01T00:00:00 }"),
    problems: [`5:41: ${PATH}[0].until must be ${INSTANT}, got "2027-01-01T00:00:00"`],
  },
  {
    name: "until as a number",
    text: overrides("{ key: a, blocked: true, until: 1798761600 }"),
    problems: [`5:41: ${PATH}[0].until must be ${INSTANT}, got 1798761600`],
  },
  {
    name: "until with an impossible date",
    text: overrides("{ key: a, blocked: true, until: 2027-02-30T00:00:00Z }"),
    problems: [`5:41: ${PATH}[0].until must be ${INSTANT}, got "2027-02-30T00:00:00Z"`],
  },
  {
    name: "invalid limits of an override",
    text: overrides("{ key: a, limits: [{ algorithm: fixed-window, limit: -1, window: 5 }] }"),
    problems: [
      `5:62: ${PATH}[0].limits[0].limit must be 0 or a positive integer, got -1 ` +
        "(to deny all requests, use a window with limit: 0; to allow all, an override with unlimited: true)",
      `5:74: ${PATH}[0].limits[0].window must be a duration with its unit, ` +
        'such as "5s" or "5ms", got 5',
    ],
  },
  {
    name: "empty limits of an override",
    text: overrides("{ key: a, limits: [] }"),
    problems: [
      `5:27: ${PATH}[0].limits must be a list of 1 to 8 limits such as [${LIMIT}], got 0 of them`,
    ],
  },
  {
    name: "override with two limits of one name",
    text: overrides(
      `{ key: a, limits: [${LIMIT.replace(" }", ", name: b }")}, ${LIMIT.replace(" }", ", name: b }")}] }`,
    ),
    problems: [`5:27: ${PATH}[0].limits must have unique names, got "b" twice`],
  },
  {
    name: "override with only, but without limits",
    text: overrides("{ key: a, only: true, blocked: true }"),
    problems: [
      `5:25: ${PATH}[0].only must be left out unless there are limits and no plan, got true`,
    ],
  },
  {
    name: "two overrides with one key",
    text: overrides(
      "{ key: a, blocked: true }",
      "{ key: b, blocked: true }",
      "{ key: a, unlimited: true }",
    ),
    problems: [`7:16: ${PATH}[2].key "a" is written twice, first in line 5`],
  },
  {
    name: "two notations of one IP range",
    text: overrides(
      "{ key: 10.1.2.3, blocked: true }",
      '{ key: "::ffff:10.1.2.3", blocked: true }',
    ),
    problems: [`6:16: ${PATH}[1].key "::ffff:10.1.2.3" is written twice, first in line 5`],
  },
  {
    name: "a single IPv6 address",
    text: overrides('{ key: "2001:db8::9", blocked: true }'),
    problems: [
      `5:16: ${PATH}[0].key must be "2001:db8::/64", because IPv6 clients are counted by /64, ` +
        'or "2001:db8::9/128" if your keys are single addresses, got "2001:db8::9"',
    ],
  },
  {
    name: "problems of overrides and limits together",
    text:
      `policies:\n  api:\n    limits: [5]\n    overrides:\n      - key: a\n        until: x\n        blocked: true\n` +
      "      - key: a\n        limits: 7\n",
    problems: [
      `3:14: policies.api.limits[0] must be a map such as ${LIMIT}, got 5`,
      `6:16: ${PATH}[0].until must be ${INSTANT}, got "x"`,
      `8:14: ${PATH}[1].key "a" is written twice, first in line 5`,
      `9:17: ${PATH}[1].limits must be a list of 1 to 8 limits such as [${LIMIT}], got 7`,
    ],
  },
];

for (const { name, text, problems } of CASES) {
  test(`rejects: ${name}`, async () => {
    const expected = problems.map((line) => `tidegate.yaml:${line}`);
    assert.deepEqual(rejected(await load(text)), expected);
  });
}
