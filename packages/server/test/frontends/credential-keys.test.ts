// Which names stand for credentials, and how they are hashed in keys and patterns.

import assert from "node:assert/strict";
import { test } from "vitest";
import {
  createKeyHasher,
  hashCredential,
  isCredentialName,
  type KeyLayout,
} from "../../src/frontends/credential-keys.ts";

const SECRET = "sk_live_4eC39HqLyjWDarjtT1zdp7dc";
const HASH = hashCredential(SECRET);

test("the hash of a credential never changes, because counts are stored under it", () => {
  assert.equal(hashCredential("abc"), "secret:ungWv48Bz-pBQUDeXa4iI7");
});

test("a hash keeps the kind of a credential, unless little else would be left", () => {
  assert.match(HASH, /^sk_live_secret:[\w-]{22}$/);
  assert.match(hashCredential(`Bearer ${SECRET}`), /^Bearer sk_live_secret:/);
  assert.match(hashCredential("my_pass_word"), /^secret:/);
});

test("the name of a header or entry tells whether it is a credential", () => {
  const credentials =
    "X-Api-Key apikey api_key_v2 Authorization Cookie X-Auth-Token rule-0-match-1";
  const others = "X-User-Id X-Auth-Request-Email api_key_id tokens generic_key remote_address path";

  for (const name of credentials.split(" ")) assert.ok(isCredentialName(name), name);
  for (const name of others.split(" ")) assert.ok(!isCredentialName(name), name);
});

const CASES: [layout: KeyLayout, written: string, hashed: string][] = [
  [[true], SECRET, HASH],
  [[true], "|192.0.2.1", "|192.0.2.1"],
  [[true], "2001:db8::/64", "2001:db8::/64"],
  [[true], "sk_test_*", "sk_test_*"],
  [[true, false], `${SECRET}|/export`, `${HASH}|/export`],
  [[true, false], `${SECRET}|*`, `${HASH}|*`],
  [[true, false], "*|/export", "*|/export"],
  [[false, false, true], `*|${SECRET}`, `*|${HASH}`],
  [[false, true], `|192.0.2.1|${SECRET}`, `|192.0.2.1|${HASH}`],
  [[false, false, true], `a||${SECRET}`, `a||${HASH}`],
  ["named", `user|token|api_key|${SECRET}|1m`, `user|token|api_key|${HASH}|1m`],
  ["whole", "7|abc", hashCredential("7|abc")],
];

test.for(CASES)("in the layout %j, %s becomes %s, and then stays", ([layout, written, hashed]) => {
  const hasher = createKeyHasher([layout])!;

  assert.equal(hasher.ofOverride(written), hashed);
  assert.equal(hasher.ofOverride(hashed), hashed);
});

test("a policy without a credential has no hasher", () => {
  assert.equal(createKeyHasher([[false, false], []]), undefined);
});
