// The addresses of peers as they are written in options, and the address under which others reach this machine.

import assert from "node:assert/strict";
import { hostname } from "node:os";
import { parsePeerAddress } from "tidegate/internal/options";
import { test } from "vitest";
import { findOwnHost, isAnyHost } from "../../../../src/coordination/gossip/http/own-host.ts";

test("addresses are parsed as people write them", () => {
  const valid = [
    { text: "a", expected: "a:8083" },
    { text: "a.b-c.svc:1", expected: "a.b-c.svc:1" },
    { text: "10.0.0.1:65535", expected: "10.0.0.1:65535" },
    { text: "::1", expected: "::1:8083" },
    { text: "[::1]:7", expected: "::1:7" },
  ];
  for (const { text, expected } of valid) {
    const address = parsePeerAddress(text);
    assert.equal(address && `${address.host}:${address.port}`, expected, text);
  }
});

test("a malformed address is not parsed", () => {
  const wrong = ["", "a:", "a:0", "a:65536", "[a]:1", "a b", "1.2.3:4", "::1:x", "http://a:1"];
  for (const text of wrong) assert.equal(parsePeerAddress(text), undefined, text);
});

test("a machine is reached by its first address that is not a loopback address", () => {
  const nic = (address: string, family: "IPv4" | "IPv6", internal = false, scopeid = 0) => {
    return { address, family, internal, scopeid, netmask: "", mac: "", cidr: null } as never;
  };
  const loopback = nic("127.0.0.1", "IPv4", true);
  const own = (...nics: never[]) => findOwnHost({ lo: [loopback], eth0: nics });

  assert.equal(own(nic("fd00::1", "IPv6"), nic("10.0.0.1", "IPv4")), "10.0.0.1");
  assert.equal(own(nic("fe80::1", "IPv6", false, 2), nic("fd00::1", "IPv6")), "fd00::1");
  assert.equal(own(), hostname());
});

test("only the unspecified addresses stand for any host", () => {
  for (const host of ["0.0.0.0", "::", "0:0:0:0:0:0:0:0"]) assert.ok(isAnyHost(host), host);
  for (const host of ["10.0.0.1", "::1", "a"]) assert.ok(!isAnyHost(host), host);
});
