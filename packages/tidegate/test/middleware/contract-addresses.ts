// The middleware contract: clients are counted by an address that they cannot choose.

import assert from "node:assert/strict";
import { it } from "vitest";
import {
  byUser,
  createSetup,
  get,
  type MiddlewareAdapter,
  type RunningServer,
  type Serve,
} from "./contract-setup.ts";

export function describeAddresses(serve: Serve, adapter: MiddlewareAdapter): void {
  async function keyOf(server: RunningServer, forwarded?: string): Promise<unknown> {
    const headers = forwarded === undefined ? {} : { "x-forwarded-for": forwarded };
    const body = (await (await get(server, headers)).json()) as Record<string, unknown>;
    return body.key ?? body;
  }

  it("counts by the client's IP address by default", async () => {
    const { limiter } = createSetup();
    const warnings: string[] = [];
    const onWarning = ({ code }: { code: string }) => warnings.push(code);
    const server = await serve({ guards: [{ limiter, policy: "api", onWarning }] });
    assert.equal(await keyOf(server), "127.0.0.1");
    assert.deepEqual(warnings, []);
  });

  it("ignores X-Forwarded-For without trust proxy, and warns once", {
    skip: adapter.hidesAddress === true,
  }, async () => {
    const { limiter } = createSetup();
    const warnings: { code: string; message: string }[] = [];
    const onWarning = (warning: { code: string; message: string }) => warnings.push(warning);
    const server = await serve({ guards: [{ limiter, policy: "api", onWarning }] });
    assert.equal(await keyOf(server, "203.0.113.7"), "127.0.0.1");
    assert.equal(await keyOf(server, "203.0.113.8"), "127.0.0.1");
    assert.deepEqual(
      warnings.map(({ code }) => code),
      ["TIDEGATE_FORWARDED_FOR_IGNORED"],
    );
    assert.match(warnings[0]!.message, adapter.proxySetting);
  });

  it("warns once about X-Forwarded-For from a proxy that is not in the list", {
    skip: adapter.hidesAddress === true,
  }, async () => {
    const codes: string[] = [];
    const onWarning = ({ code }: { code: string }) => codes.push(code);
    const guards = [{ limiter: createSetup().limiter, policy: "api", onWarning }];
    const server = await serve({ guards, trustProxy: ["10.0.0.0/8"] });

    assert.equal(await keyOf(server, "203.0.113.7"), "127.0.0.1");
    assert.equal(await keyOf(server, "203.0.113.8"), "127.0.0.1");
    assert.deepEqual(codes, ["TIDEGATE_FORWARDED_FOR_IGNORED"]);
  });

  it("uses the address that one trusted proxy saw, as a prefix without a port", async () => {
    const { limiter } = createSetup();
    const warnings: string[] = [];
    const onWarning = ({ code }: { code: string }) => warnings.push(code);
    const server = await serve({ guards: [{ limiter, policy: "api", onWarning }], trustProxy: 1 });
    assert.equal(await keyOf(server, "198.51.100.1, 203.0.113.7"), "203.0.113.7");
    assert.equal(await keyOf(server, "203.0.113.9:4711"), "203.0.113.9");
    assert.equal(await keyOf(server, "2001:db8:1:2:3::4"), "2001:db8:1:2::/64");
    assert.equal(await keyOf(server, "2001:db8:1:2:ffff::5"), "2001:db8:1:2::/64");
    assert.equal(await keyOf(server, "[2001:db8:1:3::4]:443"), "2001:db8:1:3::/64");
    assert.deepEqual(warnings, []);
  });

  it("trusts only the proxies in a list of IP ranges", {
    skip: adapter.hidesAddress === true,
  }, async () => {
    const guards = [{ limiter: createSetup().limiter, policy: "api", onWarning() {} }];
    const server = await serve({ guards, trustProxy: ["127.0.0.1", "10.0.0.0/8", "2001:db8::7"] });
    for (const cdn of ["", ", 10.0.0.1", ", 2001:db8::7, ::ffff:10.0.0.1"])
      assert.equal(await keyOf(server, `198.51.100.1, 203.0.113.7${cdn}`), "203.0.113.7");
    assert.equal(await keyOf(server, "198.51.100.1, 2002:a00:1::1"), "10.0.0.1");
    const direct = await serve({ guards, trustProxy: ["10.0.0.0/8"] });
    assert.equal(await keyOf(direct, "198.51.100.1, 10.0.0.1"), "127.0.0.1");
  });

  const PROXIES = ["127.0.0.1", "10.0.0.0/8"];
  for (const [caller, trustProxy, forwarded, proxy, options] of [
    ["the only proxy", 1, "", "127.0.0.1"],
    ["a listed proxy", PROXIES, "", "127.0.0.1"],
    ["the outer proxy", PROXIES, "10.0.0.1", "10.0.0.1"],
    ["a client of the only proxy", 1, "192.0.2.1"],
    ["a client of listed proxies", PROXIES, "192.0.2.1, 10.0.0.1"],
    ["a client that passed no proxy", ["10.0.0.0/8"], ""],
    ["a client of an application without proxies", false, ""],
    ["a user", 1, "", undefined, { policy: ["api", "login"], key: { login: byUser } }],
  ] as [string, number | false | string[], string, string?, object?][]) {
    it(`${proxy ? "warns once" : "does not warn"} if ${caller} is denied`, {
      skip: adapter.hidesAddress === true,
    }, async () => {
      const warnings: string[] = [];
      const onWarning = ({ message }: { message: string }) => warnings.push(message);
      const guard = { limiter: createSetup().limiter, policy: "login", onWarning, ...options };
      const server = await serve({ guards: [guard], trustProxy });
      for (const status of [200, 200, 429, 429]) {
        const response = await get(server, forwarded ? { "x-forwarded-for": forwarded } : {});
        assert.deepEqual(
          [response.status, warnings.length],
          [status, proxy && status === 429 ? 1 : 0],
        );
      }
      if (proxy) assert.match(warnings[0]!, new RegExp(`proxy ${proxy} .*proxy_set_header`));
    });
  }

  it("uses the option ipv6Prefix", async () => {
    const { limiter } = createSetup();
    const server = await serve({
      guards: [{ limiter, policy: "api", ipv6Prefix: 56 }],
      trustProxy: 1,
    });
    assert.equal(await keyOf(server, "2001:db8:1:2ff::1"), "2001:db8:1:200::/56");
  });

  it("passes on an error for an invalid address", async () => {
    const { limiter } = createSetup();
    const server = await serve({ guards: [{ limiter, policy: "api" }], trustProxy: 1 });
    const error = (await keyOf(server, "unknown")) as Record<string, unknown>;
    assert.deepEqual([error.code, error.field], ["INVALID_REQUEST", "key"]);
    assert.match(String(error.message), /"unknown".*proxy.*key function/);
  });

  it("warns once if every proxy is trusted", { skip: adapter.countsProxies === true }, async () => {
    const { limiter } = createSetup();
    const warnings: { code: string; message: string }[] = [];
    const onWarning = (warning: { code: string; message: string }) => warnings.push(warning);
    const server = await serve({
      guards: [{ limiter, policy: "api", onWarning }],
      trustProxy: true,
    });
    assert.equal(await keyOf(server, "203.0.113.7"), "203.0.113.7");
    assert.equal(await keyOf(server), "127.0.0.1");
    assert.deepEqual(
      warnings.map(({ code }) => code),
      ["TIDEGATE_TRUST_PROXY_TRUE"],
    );
    assert.match(warnings[0]!.message, adapter.proxySetting);
  });

  it("does not warn about proxies if the key is not an address", async () => {
    const { limiter } = createSetup();
    const warnings: string[] = [];
    const onWarning = ({ code }: { code: string }) => warnings.push(code);
    for (const trustProxy of [true, false]) {
      const server = await serve({
        guards: [{ limiter, policy: "both", key: byUser, onWarning }],
        trustProxy,
      });
      assert.equal(await keyOf(server, "203.0.113.7"), "nobody");
    }
    assert.deepEqual(warnings, []);
  });
}
