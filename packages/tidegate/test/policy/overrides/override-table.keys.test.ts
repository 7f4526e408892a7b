// The key of an override is an exact key, an IP range, or a pattern with one "*". OverrideTable rejects anything else,
// and a second entry for the same key, with a message that says what the key must be.

import assert from "node:assert/strict";
import { test } from "vitest";
import { OverrideTable } from "../../../src/policy/overrides/override-table.ts";
import { assertRejected } from "../../options/spellings.ts";

const LENGTH = "a key or pattern of 1 to 1024 characters";
const UNIQUE = "unique among the keys and patterns";
const RANGE = 'an IP range such as "10.0.0.0/8" or "2001:db8::/32"';
const REJECTIONS: [earlierKeys: string[], pattern: unknown, message: string][] = [
  // No key or pattern.
  [[], "", `${LENGTH}, got ""`],
  [[], "x".repeat(1_025), `${LENGTH}, got "${"x".repeat(77)}..."`],
  [[], undefined, `${LENGTH}, got nothing`],
  [[], 7, `${LENGTH}, got 7`],
  [[], "**", 'a key, or a pattern with one "*", got "**"'],
  [[], "a*b*c", 'a key, or a pattern with one "*", got "a*b*c"'],
  // Duplicates, also in another spelling.
  [["a"], "a", `${UNIQUE}, got "a"`],
  [["*"], "*", `${UNIQUE}, got "*"`],
  [["ab*", "a*b"], "a*b", `${UNIQUE}, got "a*b"`],
  [["yaczf*", "glbpp*"], "yaczf*", `${UNIQUE}, got "yaczf*"`],
  [["10.1.2.3"], "::ffff:10.1.2.3", `${UNIQUE}, got "::ffff:10.1.2.3"`],
  [["2001:db8::/32"], "2001:DB8:0::/32", `${UNIQUE}, got "2001:DB8:0::/32"`],
  // Malformed ranges.
  [[], "10.0.0.0/33", `${RANGE}, got "10.0.0.0/33"`],
  [[], "10.0/16", `${RANGE}, got "10.0/16"`],
  [[], "10.0.0.0/255.0.0.0", `${RANGE}, got "10.0.0.0/255.0.0.0"`],
  [[], "10.0.0.0-10.0.0.255", `${RANGE}, got "10.0.0.0-10.0.0.255"`],
  [[], "2001:db8::/129", `${RANGE}, got "2001:db8::/129"`],
  // Addresses and ranges that would not match what their author means.
  [[], "10.1.2.3/8", '"10.0.0.0/8", the start of the range, got "10.1.2.3/8"'],
  [[], "2001:db8::9/64", '"2001:db8::/64", the start of the range, got "2001:db8::9/64"'],
  [
    [],
    "2001:db8:1:2::9",
    '"2001:db8:1:2::/64", because IPv6 clients are counted by /64, or "2001:db8:1:2::9/128" if your keys are single ' +
      'addresses, got "2001:db8:1:2::9"',
  ],
  ...["64:ff9b::/96", "2002::/16", "2001::/32", "::ffff:10.0.0.0/104"].map(
    (range): [string[], string, string] => {
      const reason = "because clients in this IPv6 range are counted by their IPv4 address";
      return [
        [],
        range,
        `an IPv4 address or range such as "10.0.0.0/8", ${reason}, got "${range}"`,
      ];
    },
  ),
];

for (const [earlierKeys, pattern, message] of REJECTIONS) {
  test(`rejects: ${message}`, () => {
    const compileLimits = () => assert.fail("a blocked key has no limits to compile");
    const table = new OverrideTable("api", {}, compileLimits as never);
    const keys = [...earlierKeys, pattern as string];
    const fill = () => table.fill(keys.map((key) => ({ key, blocked: true })));
    const field = `policies.api.overrides[${earlierKeys.length}].key`;

    assertRejected(fill, field, `${field} must be ${message}`);
    assert.equal(table.size, earlierKeys.length);
  });
}
