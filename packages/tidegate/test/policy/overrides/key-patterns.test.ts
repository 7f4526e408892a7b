// KeyPatterns finds the override of a key. An entry is stored under an exact key, an IP range, or a pattern with one
// "*". The most specific entry wins, in whatever order they were added. A callback of find() may decline an entry, such
// as an expired one, and the next less specific one is then tried.

import assert from "node:assert/strict";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { KeyPatterns } from "../../../src/policy/overrides/key-patterns.ts";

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

  // A miss tries every length. Repeated, a slow search would exceed the time limit of the test.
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
