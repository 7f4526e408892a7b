// Every way in which a policy can be wrong beside its limits, with the exact message and the position that it names.

import assert from "node:assert/strict";
import { test } from "vitest";
import { load, rejected } from "./config/support.ts";

const LIMIT = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
const FILE = `{ policies: { api: { limits: [${LIMIT}] } } }`;
const NAME = '1 to 64 letters, digits, ".", "_" or "-", starting with a letter or digit';
const SHARE = 'a share such as "80%" or 0.8, above 0 and up to 1';
const INSTANT = 'a time with its offset, such as "2027-01-31T12:00:00Z"';
const O = "policies.api.overrides";
const EFFECT = "an override with exactly one of plan or limits, unlimited: true and blocked: true";

/** A policy with overrides. The first is in line 5, and its fields begin in column 9. */
const overrides = (...lines: readonly string[]) => {
  const written = lines.map((line) => `      - ${line}\n`).join("");
  return `policies:\n  api:\n    limits: [${LIMIT}]\n    overrides:\n${written}`;
};
/** A policy with one more setting in line 4. Its value is in column 5 + the length of its name + 2. */
const setting = (line: string) => `policies:\n  api:\n    limits: [${LIMIT}]\n    ${line}\n`;
const policy = (text: string) => `policies: { api: ${text} }\n`;

const cases: readonly (readonly [string, string, ...string[]])[] = [
  [
    "policies a list",
    "policies: []\n",
    `1:11: policies must be a map such as ${FILE.slice(12, -2)}, got a list`,
  ],
  [
    "policies empty",
    "policies: {}\n",
    `1:11: policies must have at least one policy, such as ${FILE.slice(12, -2)}`,
  ],
  [
    "policies without a value",
    "policies:\n",
    `1:10: policies must have at least one policy, such as ${FILE.slice(12, -2)}`,
  ],
  [
    "policy a number",
    policy("5"),
    `1:18: policies.api must be a map such as { limits: [${LIMIT}] }, got 5`,
  ],
  [
    "policy's name",
    `policies: { a b: { limits: [${LIMIT}] } }\n`,
    `1:13: policies["a b"] has an invalid name: write ${NAME}`,
  ],
  [
    "policy twice",
    `policies:\n  a: { limits: [${LIMIT}] }\n  a: { limits: [${LIMIT}] }\n`,
    "3:3: policies.a is written twice, first in line 2",
  ],
  [
    "policy's coordination",
    policy(`{ coordination: hibrid, limits: [${LIMIT}] }`),
    '1:34: policies.api.coordination must be local, central, hybrid or gossip, got "hibrid"; did you mean hybrid?',
  ],
  [
    "timeout without a store",
    policy(`{ coordination: local, timeout: 20ms, limits: [${LIMIT}] }`),
    '1:50: policies.api.timeout must be left out for coordination "local", which uses no store, got "20ms"',
  ],
  [
    "unsupported option",
    policy(`{ priority: 1, limits: [${LIMIT}] }`),
    '1:20: unknown key "priority" of policies.api; expected one of limits, plans, coordination, nearLimit, ' +
      "thresholds, shadow, " +
      "blockFor, idTtl, overrides, timeout, onStoreFailure, maxOvershoot, minCredit, " +
      "partition, regions, overridesFile",
  ],
  [
    "limits misspelt",
    policy(`{ limit: [${LIMIT}] }`),
    `1:13: policies.api.limits is missing: write a list of 1 to 8 limits such as [${LIMIT}]`,
    '1:20: unknown key "limit" of policies.api; did you mean "limits"?',
  ],
  [
    "limits a map",
    policy(`{ limits: ${LIMIT} }`),
    `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got a map`,
  ],
  [
    "no limits",
    policy("{ limits: [] }"),
    `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 0 of them`,
  ],
  [
    "nine limits",
    policy(`{ limits: [${Array(9).fill(LIMIT).join(", ")}] }`),
    `1:28: policies.api.limits must be a list of 1 to 8 limits such as [${LIMIT}], got 9 of them`,
  ],
  [
    "two limits with one name",
    policy(
      "{ limits: [{ algorithm: fixed-window, limit: 1, window: 1s, name: a }, " +
        "{ algorithm: fixed-window, limit: 2, window: 1m, name: a }] }",
    ),
    '1:28: policies.api.limits must have unique names, got "a" twice',
  ],
  // Settings of a policy.
  ["near 0", setting("nearLimit: 0"), `4:16: policies.api.nearLimit must be ${SHARE}, got 0`],
  ["near 80", setting("nearLimit: 80"), `4:16: policies.api.nearLimit must be ${SHARE}, got 80`],
  [
    "nearLimit above 1",
    setting("nearLimit: 120%"),
    `4:16: policies.api.nearLimit must be ${SHARE}, got "120%"`,
  ],
  ["shadow", setting("shadow: on"), '4:13: policies.api.shadow must be true or false, got "on"'],
  [
    "idTtl without unit",
    setting("idTtl: 60"),
    '4:12: policies.api.idTtl must be a duration with its unit, such as "60s" or "60ms", got 60',
  ],
  [
    "idTtl too long",
    setting("idTtl: 25h"),
    '4:12: policies.api.idTtl must be a duration of at most 1d, got "25h"',
  ],
  [
    "timeout without unit",
    setting("timeout: 50"),
    '4:14: policies.api.timeout must be a duration with its unit, such as "500ms", "10s", "1m", "2h" or "1d", got 50',
  ],
  [
    "timeout too long",
    setting("timeout: 2s"),
    '4:14: policies.api.timeout must be a duration of at most 1s, got "2s"',
  ],
  [
    "onStoreFailure misspelt",
    setting("onStoreFailure: alow"),
    '4:21: policies.api.onStoreFailure must be allow, deny, local or share, got "alow"; did you mean allow?',
  ],
  [
    "onStoreFailure as a boolean",
    setting("onStoreFailure: true"),
    "4:21: policies.api.onStoreFailure must be allow, deny, local or share, got true",
  ],
  [
    "maxOvershoot in percent",
    setting("maxOvershoot: 5%"),
    '4:19: policies.api.maxOvershoot must be a number above 0, and at most 1, got "5%" (write 0.25 for 25 %)',
  ],
  [
    "options of hybrid without hybrid",
    setting("maxOvershoot: 0.1\n    minCredit: 5"),
    '4:19: policies.api.maxOvershoot must be left out: it applies to coordination "hybrid" and "gossip", ' +
      'not to "local", got 0.1',
    '5:16: policies.api.minCredit must be left out: it applies to coordination "hybrid" and "gossip", ' +
      'not to "local", got 5',
  ],
  [
    "a setting misspelt",
    setting("override: []"),
    '4:5: unknown key "override" of policies.api; did you mean "overrides"?',
  ],
  // Overrides.
  [
    "overrides a map",
    setting("overrides: { key: a }"),
    `4:16: ${O} must be a list of overrides such as [{ key: "user:vip-*", unlimited: true }], got a map`,
  ],
  [
    "an override a string",
    overrides("user:vip-*"),
    `5:9: ${O}[0] must be a map such as { key: "user:vip-*", unlimited: true }, got a string`,
  ],
  [
    "override without a key",
    overrides("{ blocked: true }"),
    `5:9: ${O}[0].key is missing: write a key or pattern of 1 to 1024 characters`,
  ],
  [
    "an empty key",
    overrides('{ key: "", blocked: true }'),
    `5:16: ${O}[0].key must be a key or pattern of 1 to 1024 characters, got ""`,
  ],
  [
    "a key with two stars",
    overrides("{ key: u*r*, blocked: true }"),
    `5:16: ${O}[0].key must be a key, or a pattern with one "*", got "u*r*"`,
  ],
  [
    "override with a misspelt effect",
    overrides("{ key: a, unlimted: true }"),
    `5:9: ${O}[0] must be ${EFFECT}, got {"key":"a"}`,
    `5:19: unknown key "unlimted" of ${O}[0]; did you mean "unlimited"?`,
  ],
  [
    "override with two effects",
    overrides("{ key: a, unlimited: true, blocked: true }"),
    `5:9: ${O}[0] must be ${EFFECT}, got {"key":"a","unlimited":true,"blocked":true}`,
  ],
  [
    "override with an effect of false",
    overrides("{ key: a, unlimited: false }", "{ key: b, blocked: 1 }"),
    `5:9: ${O}[0] must be ${EFFECT}, got {"key":"a","unlimited":false}`,
    `6:28: ${O}[1].blocked must be true or false, got 1`,
  ],
  [
    "until without offset",
    overrides("{ key: a, blocked: true, until: 2027-01-01T00:00:00 }"),
    `5:41: ${O}[0].until must be ${INSTANT}, got "2027-01-01T00:00:00"`,
  ],
  [
    "until as a number",
    overrides("{ key: a, blocked: true, until: 1798761600 }"),
    `5:41: ${O}[0].until must be ${INSTANT}, got 1798761600`,
  ],
  [
    "until with an impossible date",
    overrides("{ key: a, blocked: true, until: 2027-02-30T00:00:00Z }"),
    `5:41: ${O}[0].until must be ${INSTANT}, got "2027-02-30T00:00:00Z"`,
  ],
  [
    "invalid limits of an override",
    overrides("{ key: a, limits: [{ algorithm: fixed-window, limit: -1, window: 5 }] }"),
    `5:62: ${O}[0].limits[0].limit must be 0 or a positive integer, got -1 ` +
      "(to deny all requests, use a window with limit: 0; to allow all, an override with unlimited: true)",
    `5:74: ${O}[0].limits[0].window must be a duration with its unit, ` +
      'such as "5s" or "5ms", got 5',
  ],
  [
    "empty limits of an override",
    overrides("{ key: a, limits: [] }"),
    `5:27: ${O}[0].limits must be a list of 1 to 8 limits such as [${LIMIT}], got 0 of them`,
  ],
  [
    "override with two limits of one name",
    overrides(
      `{ key: a, limits: [${LIMIT.replace(" }", ", name: b }")}, ${LIMIT.replace(" }", ", name: b }")}] }`,
    ),
    `5:27: ${O}[0].limits must have unique names, got "b" twice`,
  ],
  [
    "override with only, but without limits",
    overrides("{ key: a, only: true, blocked: true }"),
    `5:25: ${O}[0].only must be left out unless there are limits and no plan, got true`,
  ],
  [
    "two overrides with one key",
    overrides(
      "{ key: a, blocked: true }",
      "{ key: b, blocked: true }",
      "{ key: a, unlimited: true }",
    ),
    `7:16: ${O}[2].key "a" is written twice, first in line 5`,
  ],
  [
    "two notations of one IP range",
    overrides("{ key: 10.1.2.3, blocked: true }", '{ key: "::ffff:10.1.2.3", blocked: true }'),
    `6:16: ${O}[1].key "::ffff:10.1.2.3" is written twice, first in line 5`,
  ],
  [
    "a single IPv6 address",
    overrides('{ key: "2001:db8::9", blocked: true }'),
    `5:16: ${O}[0].key must be "2001:db8::/64", because IPv6 clients are counted by /64, or "2001:db8::9/128" if ` +
      'your keys are single addresses, got "2001:db8::9"',
  ],
  [
    "problems of overrides and limits together",
    `policies:\n  api:\n    limits: [5]\n    overrides:\n      - key: a\n        until: x\n        blocked: true\n` +
      "      - key: a\n        limits: 7\n",
    `3:14: policies.api.limits[0] must be a map such as ${LIMIT}, got 5`,
    `6:16: ${O}[0].until must be ${INSTANT}, got "x"`,
    `8:14: ${O}[1].key "a" is written twice, first in line 5`,
    `9:17: ${O}[1].limits must be a list of 1 to 8 limits such as [${LIMIT}], got 7`,
  ],
];

for (const [name, text, ...expected] of cases) {
  test(`rejects: ${name}`, async () => {
    const problems = rejected(await load(text));
    assert.deepEqual(
      problems,
      expected.map((line) => `tidegate.yaml:${line}`),
    );
  });
}
