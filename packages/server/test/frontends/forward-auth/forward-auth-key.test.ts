// A forward auth endpoint builds its key from the proxy's headers. X-Forwarded-For lists the hops of the request. The
// client's address is the last one, after skipping the proxies that `trustedHops` counts or names.

import assert from "node:assert/strict";
import { VISITOR_CASES } from "tidegate-test-support/visitor-cases";
import { test } from "vitest";
import { forwardAuthKey } from "../../../src/frontends/forward-auth/forward-auth-key.ts";
import type { ForwardAuthEndpoint } from "../../../src/frontends/forward-auth/forward-auth-settings.ts";

/** Returns the key of a request from 192.0.2.1 with these headers. By default, an endpoint counts by address. */
function keyOf(settings: Partial<ForwardAuthEndpoint>, headers: Record<string, string> = {}) {
  const endpoint: ForwardAuthEndpoint = {
    policy: "api",
    key: ["ip"],
    cost: 1,
    ...settings,
  };
  return forwardAuthKey(endpoint, { "x-forwarded-for": "192.0.2.1", ...headers });
}

const via = (hops: string) => ({ "x-forwarded-for": hops });

test("an IPv6 address counts as its /64 network", () => {
  assert.equal(keyOf({}, via("2001:db8::1")), "2001:db8::/64");
});

test("a hop that is no address counts as unknown", () => {
  assert.equal(keyOf({}, via("unix:")), "unknown");
});

test("the last public address counts, unless a setting names the hops", () => {
  for (const settings of [{}, { trustedHops: ["0.0.0.0/0"] }]) {
    assert.equal(keyOf(settings, via("203.0.113.9, 192.0.2.1, fd00::1, 10.0.0.1")), "192.0.2.1");
    assert.equal(keyOf(settings, via("10.0.0.2, 10.0.0.1")), "10.0.0.2");
    assert.equal(keyOf(settings, via("192.0.2.1, unknown, 10.0.0.1")), "10.0.0.1");
  }
  assert.equal(keyOf({ trustedHops: 0 }, via("192.0.2.1, 10.0.0.1")), "10.0.0.1");
});

// The service reads its environment once, so the library's own test has the cases that depend on it.
test.for(VISITOR_CASES.filter(({ variable }) => !variable))("$name", ({ peer, requests }) => {
  for (const { path = "/", headers, key } of requests) {
    const hops = [headers["x-forwarded-for"] ?? [], peer].flat().join(", ");
    const sent = { ...headers, ...via(hops), "x-forwarded-uri": path };
    assert.equal(keyOf({}, sent), key, JSON.stringify(headers));
  }
});

test("the X-Real-IP that the calling proxy adds to a health check does not discredit the balancer", () => {
  keyOf({}, { ...via("10.7.0.1"), "x-real-ip": "10.7.0.1" });
  assert.equal(keyOf({}, via("192.0.2.1, 10.7.0.1")), "192.0.2.1");
});

test("a number of trusted hops is skipped, but never the only hop", () => {
  assert.equal(keyOf({ trustedHops: 1 }, via("10.0.0.1, 10.0.0.2, 10.0.0.3")), "10.0.0.2");
  assert.equal(keyOf({ trustedHops: 1 }, via("192.0.2.1")), "192.0.2.1");
});

test("only hops in a trusted network are skipped, also with a port", () => {
  assert.equal(keyOf({ trustedHops: ["10.0.0.0/8"] }, via("192.0.2.7, 192.0.2.8")), "192.0.2.8");
  assert.equal(keyOf({ trustedHops: ["10.0.0.0/8"] }, via("192.0.2.7, 10.0.0.3:80")), "192.0.2.7");
});

test("a missing header counts as a bar and the address, which a client cannot forge", () => {
  assert.equal(keyOf({ key: ["header:a"] }), "|192.0.2.1");
  assert.equal(keyOf({ key: ["header:a"] }, { a: "|192.0.2.1" }), "%7C192.0.2.1");
});

test("a client can forge neither the bar between two parts, nor its escape %7C", () => {
  assert.equal(keyOf({ key: ["header:a", "header:b"] }, { a: "%7C", b: "|" }), "%257C|%7C");
});

test("methods and paths are normalized", () => {
  const headers = { "x-forwarded-method": "get", "x-forwarded-uri": "/a/..//%4Cogin/?x=1" };

  assert.equal(keyOf({ key: ["method", "path"] }, headers), "GET|/login");
  assert.equal(keyOf({ key: ["path"] }, { "x-forwarded-uri": "/100%" }), "/100%25");
});
