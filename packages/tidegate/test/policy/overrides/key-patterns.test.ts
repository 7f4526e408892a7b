// KeyPatterns finds the override of a key. An entry is stored under an exact key, an IP range, or a pattern with one
// "*". The most specific entry wins, in whatever order they were added. A callback of find() may decline an entry, such
// as an expired one, and the next less specific one is then tried.

import assert from "node:assert/strict";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { KeyPatterns } from "../../../src/policy/overrides/key-patterns.ts";
import { OverrideTable } from "../../../src/policy/overrides/override-table.ts";
import { assertRejected } from "../../options/spellings.ts";

/** Each entry is its own pattern, so that the result shows which one matched. */
function patternsOf(texts: readonly string[]): KeyPatterns<string> {
  const patterns = new KeyPatterns<string>();
  for (const text of texts) patterns.set(text, text);
  return patterns;
}

const LOOKUPS: [patterns: string[], key: string, found: string | undefined][] = [
  // A star matches any text, also an empty one.
  [[], "a", undefined],
  [["a"], "a", "a"],
  [["a"], "A", undefined],
  [["a"], "ab", undefined],
  [["*"], "a", "*"],
  [["*"], "*", "*"],
  [["*"], "", "*"],
  [["a*"], "a", "a*"],
  [["a*"], "ab", "a*"],
  [["a*"], "ba", undefined],
  [["*a"], "a", "*a"],
  [["*a"], "ba", "*a"],
  [["*a"], "ab", undefined],
  [["a*c"], "ac", "a*c"],
  [["a*c"], "abc", "a*c"],
  [["a*c"], "a*c", "a*c"],
  [["a*c"], "abcd", undefined],
  [["a*c"], "a", undefined],
  // The strings before and after the star must not overlap.
  [["ab*ba"], "aba", undefined],
  [["ab*ba"], "abba", "ab*ba"],
  [["a*a"], "a", undefined],
  [["aa*aa"], "aaa", undefined],
  [["aa*aa", "a*a"], "aaa", "a*a"],
  // An exact key is more specific than any pattern.
  [["*", "abc*", "abc"], "abc", "abc"],
  [["abc", "ab*c"], "abc", "abc"],
  // Then the pattern with the most characters.
  [["*", "a*", "ab*", "abc*"], "abcd", "abc*"],
  [["*", "a*", "ab*", "abc*"], "abd", "ab*"],
  [["a*", "*bcd"], "abcd", "*bcd"],
  [["ab*", "a*cd"], "abcd", "a*cd"],
  // Of two with equally many, the one with the longer beginning.
  [["*ab", "a*b", "ab*"], "abab", "ab*"],
  [["*ab", "a*b"], "abab", "a*b"],
  [["*ab", "ab*"], "aab", "*ab"],
  [["tenant:*:read", "tenant:7:*"], "tenant:7:read", "tenant:*:read"],
  [["tenant:*:r", "tenant:7:*"], "tenant:7:r", "tenant:7:*"],
  // IP ranges contain keys in any notation. The smallest applies, before any pattern.
  [["10.0.0.0/8"], "10.255.1.2", "10.0.0.0/8"],
  [["10.0.0.0/8"], "11.0.0.0", undefined],
  [["10.0.0.0/8"], "10.1.2", undefined],
  [["10.0.0.0/8"], "10.1.2.3/login", undefined],
  [["10.0.0.0/8"], "::ffff:10.1.2.3", "10.0.0.0/8"],
  [["10.0.0.0/8"], "64:ff9b::a01:203", "10.0.0.0/8"],
  [["10.0.0.0/8", "10.1.0.0/16", "10.1.2.3", "10.*"], "10.1.2.3", "10.1.2.3"],
  [["10.0.0.0/8", "10.1.0.0/16", "10.1.2.3", "10.*"], "10.1.2.4", "10.1.0.0/16"],
  [["10.0.0.0/8", "10.128.0.0/9", "10.*"], "10.127.0.0", "10.0.0.0/8"],
  [["10.0.0.0/8", "10.*"], "10.x", "10.*"],
  [["::ffff:192.0.2.1"], "192.0.2.1", "::ffff:192.0.2.1"],
  [["0.0.0.0/0", "::/0"], "192.0.2.1", "0.0.0.0/0"],
  [["0.0.0.0/0", "::/0"], "2001:db8::/64", "::/0"],
  [["2001:db8::/32"], "2001:db8:1:2::/64", "2001:db8::/32"],
  [["2001:0DB8:0::/32"], "2001:db8:1:2:3:4:5:6", "2001:0DB8:0::/32"],
  [["2001:db8::/32"], "2001:db9::/64", undefined],
  [["2001:db8:1:2::/64"], "2001:db8:1:2::/64", "2001:db8:1:2::/64"],
  // The key counts more addresses than the range contains.
  [["2001:db8:1:2::/64"], "2001:db8:1::/48", undefined],
  [["2001:db8::9/128"], "2001:db8:0:0::9", "2001:db8::9/128"],
  [["2001:db8::9/128"], "2001:db8::8", undefined],
  // Nothing but * is special.
  [["a.c", "a?c", "[ab]*"], "abc", undefined],
  [["a.*"], "abc", undefined],
  [["💧*"], "💧x", "💧*"],
  [["__proto__", "constructor*"], "constructor", "constructor*"],
  [["constructor"], "__proto__", undefined],
  // Two patterns whose prefixes have the same hash.
  [["yaczf*", "glbpp*"], "yaczf:1", "yaczf*"],
  [["yaczf*", "glbpp*"], "glbpp:1", "glbpp*"],
  [["yaczf*"], "glbpp:1", undefined],
];

for (const [patterns, key, found] of LOOKUPS) {
  test(`${key || "no key"} among ${patterns.join(" ") || "no patterns"}`, () => {
    assert.equal(patternsOf(patterns).find(key), found);
    assert.equal(patternsOf(patterns.toReversed()).find(key), found);
  });
}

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
    // The table validates the keys. Blocked keys have no limits to compile, so its callback must not be called.
    const table = new OverrideTable("api", {}, assert.fail as never);
    const keys = [...earlierKeys, pattern as string];
    const fill = () => table.fill(keys.map((key) => ({ key, blocked: true })));
    const field = `policies.api.overrides[${earlierKeys.length}].key`;

    assertRejected(fill, field, `${field} must be ${message}`);
    assert.equal(table.size, earlierKeys.length);
  });
}

test("if an entry is not accepted, the next less specific one applies", () => {
  const patterns = patternsOf(["*", "ab", "a*", "*b", "b*"]);
  const offered: string[] = [];

  const found = patterns.find("ab", (entry) => {
    offered.push(entry);
    return entry === "*";
  });

  assert.equal(found, "*");
  assert.deepEqual(offered, ["ab", "a*", "*b", "*"]);
  assert.equal(
    patterns.find("ab", () => false),
    undefined,
  );
});

test("the accept callback can look up another key", () => {
  const patterns = patternsOf(["abc*", "ab*", "zz*"]);
  const found = patterns.find("abcd", (entry) => {
    assert.equal(patterns.find("zzzz"), "zz*");
    return entry !== "abc*";
  });
  assert.equal(found, "ab*");
});

test("keys of 1,024 characters match patterns of every length", () => {
  const a = (length: number) => "a".repeat(length);
  const patterns = patternsOf(
    Array.from({ length: 1_023 }, (_, length) => [`${a(length)}b*`, `*b${a(length)}`]).flat(),
  );

  for (let times = 0; times < 100; times += 1) assert.equal(patterns.find(a(1_024)), undefined);
  assert.equal(patterns.find(`${a(1_023)}b`), "*b");
  assert.equal(patterns.find(`b${a(1_023)}`), "b*");
  assert.equal(patterns.find(`${a(1_000)}b${a(23)}`), `${a(1_000)}b*`);
});

test("supports many entries", () => {
  const patterns = new KeyPatterns<number>();
  for (let index = 0; index < sized(50_000); index += 1) {
    patterns.set(`user:${index}`, index);
    patterns.set(`tenant:${index}:*`, index);
  }

  for (let index = 0; index < sized(50_000); index += 1) {
    assert.equal(patterns.find(`user:${index}`), index);
    assert.equal(patterns.find(`tenant:${index}:x`), index);
    assert.equal(patterns.find(`tenant:${index}`), undefined);
  }
});

/** The reference: scans all patterns. An exact key wins, then the longest pattern, then the longest beginning. */
function findSlowly(patterns: readonly string[], key: string, accepted: ReadonlySet<string>) {
  const rankOf = (pattern: string) => {
    const star = pattern.indexOf("*");
    return star < 0 ? Number.POSITIVE_INFINITY : pattern.length * 10_000 + star;
  };
  const fitting = patterns.filter((pattern) => {
    if (!accepted.has(pattern)) return false;
    if (!pattern.includes("*")) return pattern === key;
    const [before = "", after = ""] = pattern.split("*");
    const isLongEnough = key.length >= before.length + after.length;
    return isLongEnough && key.startsWith(before) && key.endsWith(after);
  });
  return fitting.toSorted((a, b) => (rankOf(a) < rankOf(b) ? 1 : -1))[0];
}

/** Looks each key up twice: among all patterns, and among the accepted ones. */
function assertAgreesWithScan(
  entries: [pattern: string, isAccepted: boolean][],
  keys: string[],
): void {
  const all = entries.map(([pattern]) => pattern);
  const accepted = new Set(
    entries.filter(([, isAccepted]) => isAccepted).map(([pattern]) => pattern),
  );
  const patterns = patternsOf(all);

  for (const key of keys) {
    assert.equal(patterns.find(key), findSlowly(all, key, new Set(all)));
    const found = patterns.find(key, (entry) => accepted.has(entry));
    assert.equal(found, findSlowly(all, key, accepted));
  }
}

test("finds the same entries as a linear scan", async () => {
  const piece = fc.oneof(
    fc.string({ unit: fc.constantFrom("a", "b"), maxLength: 4 }),
    fc.string({ unit: fc.constantFrom("a", "b", ":", "é", "💧"), maxLength: 8 }),
    // These two have the same hash.
    fc.constantFrom("yaczf", "glbpp"),
  );
  const pattern = fc.oneof(
    // "::" is an address.
    piece.filter((text) => text !== "" && !text.includes("::")),
    fc.tuple(piece, piece).map(([before, after]) => `${before}*${after}`),
  );
  const key = fc.oneof(
    piece,
    fc.array(piece, { maxLength: 3 }).map((pieces) => pieces.join("")),
  );

  await fc.assert(
    fc.property(
      fc.uniqueArray(fc.tuple(pattern, fc.boolean()), {
        selector: ([text]) => text,
        maxLength: 40,
      }),
      fc.array(key, { minLength: 1, maxLength: 10 }),
      assertAgreesWithScan,
    ),
    { numRuns: sized(2_000) },
  );
});

/** Turns up to ten bits into an IP range. They follow 11 zero bits, so they straddle the first two 16-bit groups. */
function rangeOf(bits: string, isV6: boolean): string {
  const value = Number.parseInt(bits.padEnd(10, "0"), 2);
  const secondByte = value >> 5;
  const thirdByte = (value & 31) << 3;
  const address = isV6
    ? `${secondByte.toString(16)}:${(thirdByte << 8).toString(16)}::`
    : `0.${secondByte}.${thirdByte}.0`;
  return `${address}/${11 + bits.length}`;
}

/** Adds each range, or deletes it if it is present. After each change, the client must be in the smallest one. */
function assertSmallestRangeIsFound(
  toggledPrefixes: string[],
  clientBits: string,
  isV6: boolean,
): void {
  const patterns = new KeyPatterns<string>();
  const present = new Set<string>();

  for (const prefix of toggledPrefixes) {
    if (present.has(prefix)) {
      present.delete(prefix);
      patterns.set(rangeOf(prefix, isV6), undefined);
    } else {
      present.add(prefix);
      patterns.set(rangeOf(prefix, isV6), prefix);
    }

    // All of these begin the same text, so the longest sorts last.
    const matching = [...present].filter((candidate) => clientBits.startsWith(candidate));
    assert.equal(patterns.find(rangeOf(clientBits, isV6)), matching.sort().at(-1));
  }
}

test("finds the smallest range while ranges are added and deleted", async () => {
  const bits = (minLength: number) =>
    fc.string({ unit: fc.constantFrom("0", "1"), minLength, maxLength: 10 });
  const prefixes = fc.array(bits(0), { size: "large" });
  await fc.assert(fc.property(prefixes, bits(10), fc.boolean(), assertSmallestRangeIsFound), {
    numRuns: sized(1_000, 25),
  });
});
