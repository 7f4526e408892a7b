// addressKey() turns an address, as a socket or a proxy writes it, into the key that it is counted under. An IPv4
// address is its own key. An IPv6 client owns a whole network, so its key is the prefix of the given length, in
// canonical spelling. A text that is no address has no key.

import assert from "node:assert/strict";
import { isIPv6 } from "node:net";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { describe, it } from "vitest";
import { addressKey, validateIpv6Prefix } from "../../src/options/client-ip.ts";

/** The ranges whose addresses carry an IPv4 address, in full spelling: mapped, NAT64, 6to4 and Teredo. */
const CARRIES_IPV4 = /^(0000:0000|0064:ff9b|2002:|2001:0000)/;

/** Whether an address may lie in those ranges, by its first group alone: 0, 64, or 2000 to 2003. */
const mayCarryIpv4 = (firstGroup: number) =>
  firstGroup === 0 || firstGroup === 0x64 || (firstGroup & ~3) === 0x2000;

/** Flips one of the 128 bits of an address, which is given as eight groups of 16 bits. Bit 0 is the highest. */
function flipBit(groups: readonly number[], bit: number): number[] {
  const groupIndex = Math.floor(bit / 16);
  return groups.with(groupIndex, groups[groupIndex]! ^ (0x8000 >> (bit % 16)));
}

/** Asserts that a key is spelled as Node's own parser would, and is also the key of its own address. */
function assertCanonical(key: string, prefix: number): void {
  const [text = "", length] = key.split("/");
  assert.equal(length, prefix === 128 ? undefined : String(prefix));
  assert.ok(isIPv6(text));
  assert.equal(new URL(`http://[${text}]/`).hostname, `[${text}]`);
  assert.equal(addressKey(text, prefix), key);
}

describe("addressKey", () => {
  const table: readonly [address: string, prefix: number, key: string | undefined][] = [
    // IPv4: the port and spaces are dropped, and the prefix does not apply.
    ["192.0.2.1", 64, "192.0.2.1"],
    ["192.0.2.1:54321", 64, "192.0.2.1"],
    [" 192.0.2.1 ", 64, "192.0.2.1"],
    ["0.0.0.0", 64, "0.0.0.0"],
    ["255.255.255.255", 32, "255.255.255.255"],
    // IPv4, mapped into IPv6 by a socket that accepts both.
    ["::ffff:192.0.2.1", 64, "192.0.2.1"],
    ["::FFFF:192.0.2.1", 64, "192.0.2.1"],
    ["::ffff:c000:201", 64, "192.0.2.1"],
    ["0:0:0:0:0:ffff:192.0.2.1", 64, "192.0.2.1"],
    ["0000:0000:0000:0000:0000:ffff:c000:0201", 128, "192.0.2.1"],
    ["[::ffff:192.0.2.1]:8080", 64, "192.0.2.1"],
    // IPv6 by its /64 network.
    ["2001:db8:1:2:3:4:5:6", 64, "2001:db8:1:2::/64"],
    ["2001:0db8:0001:0002:0003:0004:0005:0006", 64, "2001:db8:1:2::/64"],
    ["2001:DB8:1:2::", 64, "2001:db8:1:2::/64"],
    ["2001:db8:1:2::ffff", 64, "2001:db8:1:2::/64"],
    ["2001:db8::", 64, "2001:db8::/64"],
    ["2001:db8::1", 64, "2001:db8::/64"],
    ["2001:db8:0:1::1", 64, "2001:db8:0:1::/64"],
    ["2001:db8:1:2::192.0.2.1", 64, "2001:db8:1:2::/64"],
    ["::1", 64, "::/64"],
    ["::", 64, "::/64"],
    // Whole addresses. "::" replaces the first of the longest runs of zeros, but never a single group.
    ["::1", 128, "::1"],
    ["::", 128, "::"],
    ["2001:db8:0:0:1:0:0:1", 128, "2001:db8::1:0:0:1"],
    ["2001:1:0:1:0:0:0:1", 128, "2001:1:0:1::1"],
    ["2001:db8:0:1:1:1:1:1", 128, "2001:db8:0:1:1:1:1:1"],
    ["1:2:3:4:5:6:7::", 128, "1:2:3:4:5:6:7:0"],
    ["::2:3:4:5:6:7:8", 128, "0:2:3:4:5:6:7:8"],
    // Other lengths, also in the middle of a group.
    ["2001:db8:1:2ff::1", 56, "2001:db8:1:200::/56"],
    ["2001:db8:1:2ff::1", 60, "2001:db8:1:2f0::/60"],
    ["2001:db8:ffff::1", 48, "2001:db8:ffff::/48"],
    ["2001:db8:ffff::1", 32, "2001:db8::/32"],
    ["2001:db8:ffff::1", 33, "2001:db8:8000::/33"],
    ["2001:db8::ffff", 127, "2001:db8::fffe/127"],
    // Zones, brackets and ports are dropped.
    ["fe80::1%eth0", 64, "fe80::/64"],
    ["fe80::1%25eth0", 128, "fe80::1"],
    ["[fe80::1%eth0]:443", 128, "fe80::1"],
    ["[2001:db8:1:2::9]", 64, "2001:db8:1:2::/64"],
    ["[2001:db8:1:2::9]:443", 64, "2001:db8:1:2::/64"],
    // No addresses.
    ["", 64, undefined],
    ["unknown", 64, undefined],
    ["_hidden", 64, undefined],
    ["localhost", 64, undefined],
    ["192.0.2", 64, undefined],
    ["192.0.2.256", 64, undefined],
    ["192.0.2.01", 64, undefined],
    ["192..2.1", 64, undefined],
    ["192.0.2.", 64, undefined],
    ["192.0.2.a", 64, undefined],
    ["192.0.2.1:", 64, undefined],
    ["192.0.2.1:port", 64, undefined],
    ["192.0.2.1, 192.0.2.2", 64, undefined],
    ["2001:db8::1::2", 64, undefined],
    ["2001:db8:1:2:3:4:5:6:7", 64, undefined],
    ["2001:db8::12345", 64, undefined],
    ["[2001:db8::1", 64, undefined],
    ["[]", 64, undefined],
    [":::", 64, undefined],
    ["%eth0", 64, undefined],
  ];
  for (const [address, prefix, key] of table) {
    it(`${JSON.stringify(address)} by /${prefix} is ${key}`, () => {
      assert.equal(addressKey(address, prefix), key);
    });
  }

  describe("trap 29: an IPv4 address inside an IPv6 address is the client", () => {
    const carriers: typeof table = [
      // IPv4-translated, and IPv4-compatible.
      ["::ffff:0:192.0.2.1", 64, "192.0.2.1"],
      ["::FFFF:0:C000:201", 128, "192.0.2.1"],
      ["::192.0.2.1", 128, "192.0.2.1"],
      ["::c000:201", 64, "192.0.2.1"],
      // NAT64.
      ["64:ff9b::192.0.2.1", 128, "192.0.2.1"],
      ["64:ff9b::c000:201", 64, "192.0.2.1"],
      ["[0064:FF9B:0:0:0:0:192.0.2.1]:443", 64, "192.0.2.1"],
      ["64:ff9b:0:0:1::c000:201", 64, "64:ff9b::/64"],
      ["64:ff9b:2::c000:201", 64, "64:ff9b:2::/64"],
      // NAT64 with a local prefix of 96, 64, 56 and 48 bits.
      ["64:ff9b:1::192.0.2.1", 64, "192.0.2.1"],
      ["64:ff9b:1:fffe::192.0.2.1", 64, "192.0.2.1"],
      ["64:ff9b:1:aaaa:c0:2:100::", 64, "192.0.2.1"],
      ["64:ff9b:1:aac0:0:201::", 64, "192.0.2.1"],
      ["64:ff9b:1:c000:2:100::", 64, "192.0.2.1"],
      // 6to4: all networks of the site.
      ["2002:c000:201::1", 64, "192.0.2.1"],
      ["2002:c000:201:ffff:1:2:3:4", 64, "192.0.2.1"],
      // Teredo: the address of the client, not of the server 198.51.100.1.
      ["2001:0:c633:6401:8000:63bf:3fff:fdfe", 64, "192.0.2.1"],
      // ISATAP, and an address that contains an IPv4 address by choice: the sender can change these bits.
      ["2001:db8:1:2:0:5efe:192.0.2.1", 64, "2001:db8:1:2::/64"],
    ];
    for (const [address, prefix, key] of carriers) {
      it(`${address} by /${prefix} is ${key}`, () =>
        assert.equal(addressKey(address, prefix), key));
    }
  });

  it("all spellings and addresses of a prefix have one key, and other prefixes have others", async () => {
    const groups = fc.array(fc.oneof(fc.constant(0), fc.integer({ min: 0, max: 0xffff })), {
      minLength: 8,
      maxLength: 8,
    });
    await fc.assert(
      fc.property(
        groups,
        fc.integer({ min: 32, max: 128 }),
        fc.nat(127),
        (address, prefix, bit) => {
          const full = address.map((group) => group.toString(16).padStart(4, "0")).join(":");
          fc.pre(!CARRIES_IPV4.test(full));
          const key = addressKey(full, prefix)!;

          assertCanonical(key, prefix);
          assert.equal(addressKey(`[${full.toUpperCase()}]:443`, prefix), key);

          // Another bit changes the key exactly if it lies within the prefix.
          const flipped = flipBit(address, bit);
          fc.pre(!mayCarryIpv4(flipped[0]!));
          const flippedKey = addressKey(
            flipped.map((group) => group.toString(16)).join(":"),
            prefix,
          );
          assert.equal(flippedKey === key, bit >= prefix);
        },
      ),
      { numRuns: sized(1_000) },
    );
  });
});

describe("validateIpv6Prefix", () => {
  it("accepts 32 to 128", () => {
    for (const prefix of [32, 64, 128]) assert.equal(validateIpv6Prefix("p", prefix), prefix);
    for (const prefix of [31, 129, 64.5, Number.NaN, "64", null]) {
      assert.throws(() => validateIpv6Prefix("p", prefix), { code: "INVALID_OPTION", field: "p" });
    }
  });
});
