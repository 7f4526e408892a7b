// A hop is an address as a socket or a proxy writes it. client-ip.test.ts has the keys that follow from it.

import assert from "node:assert/strict";
import { BlockList } from "node:net";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { test } from "vitest";
import { AddressRanges } from "../../src/options/address-ranges.ts";
import { findRangeOf, parseHop, splitHops } from "../../src/options/hop.ts";
import { formatAddress } from "../../src/options/ip-address.ts";

const anyGroup = fc.oneof(fc.constant(0), fc.nat(0xffff));
const anyIpv6 = fc.array(anyGroup, { minLength: 8, maxLength: 8 });
const RUNS = { numRuns: sized(5_000, 200) };

test("a plain address is read as it would be in brackets, with a port or with a zone id", () => {
  const anyMapped = fc.tuple(fc.constantFrom("::ffff:", "::FFFF:"), fc.ipV4());
  const anyAddress = fc.oneof(
    fc.ipV4(),
    fc.ipV6(),
    anyMapped.map((parts) => parts.join("")),
  );
  fc.assert(
    fc.property(anyAddress, (address) => {
      const plain = parseHop(address);
      assert.notEqual(plain.ip, undefined);

      for (const written of [` ${address}\t`, `[${address}]:443`, `${address}%eth0`]) {
        assert.deepEqual(parseHop(written), { ...plain, address: written });
      }
    }),
    RUNS,
  );
});

test("an IPv6 address is written as in a URL, and is read back from that text", () => {
  fc.assert(
    fc.property(anyIpv6, (groups) => {
      const text = formatAddress(groups);

      const full = groups.map((group) => group.toString(16)).join(":");
      assert.equal(`[${text}]`, new URL(`http://[${full}]`).hostname);
      assert.deepEqual(parseHop(text).ip, groups);
    }),
    RUNS,
  );
});

test("a header is split at each comma", () => {
  const anyHeader = fc.string({ unit: fc.constantFrom(",", " ", "a") });
  fc.assert(
    fc.property(anyHeader, (header) => assert.deepEqual(splitHops(header), header.split(","))),
    RUNS,
  );
});

test("a hop is in the same ranges as for Node's BlockList", () => {
  // Few different numbers, so that ranges often contain each other and the hop.
  const anyOctet = fc.constantFrom(0, 1, 128, 255);
  const anyIpv4 = fc.tuple(anyOctet, anyOctet, anyOctet, anyOctet).map((all) => all.join("."));
  fc.assert(
    fc.property(fc.array(fc.tuple(anyIpv4, fc.nat(32))), anyIpv4, (subnets, address) => {
      const ranges = new AddressRanges<true>();
      const expected = new BlockList();
      for (const [start, length] of subnets) {
        ranges.set(`${start}/${length}`, true);
        expected.addSubnet(start, length);
      }

      assert.equal(findRangeOf(parseHop(address), ranges) ?? false, expected.check(address));
    }),
    RUNS,
  );
});

test.for([
  ["::ffff:10.0.0.1", true],
  ["[::FFFF:10.0.0.1]:80", true],
  ["::ffff:a00:1", undefined],
  ["64:ff9b::10.0.0.1", undefined],
  ["2002:a00:1::", undefined],
  ["10.0.0.01", undefined],
] as const)("whether %s is in 10.0.0.0/8: %s", ([address, expected]) => {
  const ranges = new AddressRanges<true>();
  ranges.set("10.0.0.0/8", true);

  assert.equal(findRangeOf(parseHop(address), ranges), expected);
});
