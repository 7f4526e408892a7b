// The part of the middleware contract about addresses, which runs against every framework. Without a key function, a
// client is counted by its IP address, and must not be able to choose that. Each proxy appends the address that it saw
// to X-Forwarded-For, so only the entries from trusted proxies count, read from the right. Without a setting,
// those are the known proxies. A setting that looks wrong gets one warning.
//
// Every connection comes from 127.0.0.1. The policy "api" allows 3 requests, and "login" 2.

import assert from "node:assert/strict";
import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { VISITOR_CASES } from "tidegate-test-support/visitor-cases";
import { it, onTestFinished, vi } from "vitest";
import {
  byUser,
  createSetup,
  createWarningLog,
  get,
  type MiddlewareAdapter,
  type RunningServer,
  type Serve,
} from "./contract-setup.ts";

const PROXIES = ["127.0.0.1", "10.0.0.0/8"];

const WARNINGS = {
  silent: /does not name its visitors.*proxy_set_header X-Forwarded-For/,
  unknown: /forwarded the request for another address.*name your proxies, as in /,
};

interface DeniedCaller {
  caller: string;
  trustProxy: number | false | string[];
  forwarded?: string;
  /** The address that the warning names, if one is expected. */
  proxy?: string;
  options?: object;
}

/** If a trusted proxy itself is denied, it probably fails to name its clients, and they all share its limit. */
const DENIED_CALLERS: DeniedCaller[] = [
  { caller: "the only proxy", trustProxy: 1, proxy: "127.0.0.1" },
  { caller: "a listed proxy", trustProxy: PROXIES, proxy: "127.0.0.1" },
  { caller: "the outer proxy", trustProxy: PROXIES, forwarded: "10.0.0.1", proxy: "10.0.0.1" },
  { caller: "a client of the only proxy", trustProxy: 1, forwarded: "192.0.2.1" },
  { caller: "a client of listed proxies", trustProxy: PROXIES, forwarded: "192.0.2.1, 10.0.0.1" },
  { caller: "a client that passed no proxy", trustProxy: ["10.0.0.0/8"] },
  { caller: "a client of an application without proxies", trustProxy: false },
  {
    caller: "a user",
    trustProxy: 1,
    options: { policy: ["api", "login"], key: { login: byUser } },
  },
];

/** Sends a request with this X-Forwarded-For. Returns the key that it was counted under, or the body of an error. */
async function keyOf(server: RunningServer, forwarded?: string): Promise<unknown> {
  const headers = forwarded === undefined ? {} : { "x-forwarded-for": forwarded };
  const body = (await (await get(server, headers)).json()) as Record<string, unknown>;
  return body.key ?? body;
}

/** Until the end of the test, the server's new connections seem to come from this address. */
function pretendPeer(server: RunningServer, address: string): void {
  const disguise = (message: unknown) => {
    const { socket } = message as { socket: Socket };
    if (socket.localPort !== Number(new URL(server.url).port)) return;
    Object.defineProperty(socket, "remoteAddress", { value: address });
  };
  subscribe("net.server.socket", disguise);
  onTestFinished(() => void unsubscribe("net.server.socket", disguise));
}

export function describeAddresses(serve: Serve, adapter: MiddlewareAdapter): void {
  // A framework that hides the address of the connection always trusts one proxy.
  const needsAddress = { skip: adapter.hidesAddress === true };

  it("counts by the client's IP address by default", async () => {
    const { limiter } = createSetup();
    const { codes, onWarning } = createWarningLog();
    const server = await serve({ guards: [{ limiter, policy: "api", onWarning }] });

    assert.equal(await keyOf(server), "127.0.0.1");
    assert.deepEqual(codes, []);
  });

  for (const trustProxy of [false, true]) {
    const setting = trustProxy ? "every proxy is trusted" : "no proxy is named";

    // The environment is read once, so options/visitor-finder.test.ts has the cases that depend on it.
    for (const { name, peer, requests } of VISITOR_CASES.filter(({ variable }) => !variable)) {
      it(`finds the visitor if ${setting}: ${name}`, needsAddress, async () => {
        const guards = [{ limiter: createSetup().limiter, policy: "api", cost: 0, onWarning() {} }];
        const server = await serve({ guards, trustProxy });
        pretendPeer(server, peer);

        for (const { path, headers, key } of requests) {
          const body = (await (await get(server, headers, path)).json()) as Record<string, unknown>;
          assert.equal(body.key, key, JSON.stringify(headers));
        }
      });
    }

    it(`ignores the header of a public peer if ${setting}`, needsAddress, async () => {
      const { codes, onWarning } = createWarningLog();
      const guards = [{ limiter: createSetup().limiter, policy: "api", onWarning }];
      const server = await serve({ guards, trustProxy });
      pretendPeer(server, "198.51.100.1");

      assert.equal(await keyOf(server, "203.0.113.7"), "198.51.100.1");
      assert.equal(await keyOf(server, "10.0.0.1"), "198.51.100.1");
      assert.deepEqual(codes, ["TIDEGATE_FORWARDED_FOR_IGNORED"]);
    });
  }

  for (const [doubt, headers] of [
    ["silent", { "sec-fetch-site": "same-origin", origin: "https://shop.example" }],
    ["unknown", { "x-forwarded-for": "203.0.113.9, 192.0.2.1" }],
  ] as const) {
    it(`warns once if a proxy is denied that is ${doubt}`, needsAddress, async () => {
      const { codes, messages, onWarning } = createWarningLog();
      const server = await serve({
        guards: [{ limiter: createSetup().limiter, policy: "login", onWarning }],
      });
      pretendPeer(server, doubt === "silent" ? "10.8.0.1" : "10.8.0.2");

      for (const status of [200, 200, 429, 429]) {
        assert.equal((await get(server, headers)).status, status);
        assert.deepEqual(codes, status === 429 ? ["TIDEGATE_PROXY_DENIED"] : []);
      }
      assert.match(messages[0]!, WARNINGS[doubt]);
    });
  }

  for (const [cause, headers, trustProxy, remedy] of [
    [
      "a proxy without headers",
      {},
      false,
      /10\.8\.0\.4 .*proxy_set_header X-Forwarded-For.*own API/,
    ],
    [
      "an ingress that sees its node",
      { "x-forwarded-for": "10.8.1.1" },
      false,
      /10\.8\.1\.1 .*externalTrafficPolicy/,
    ],
    [
      "a named ingress",
      { "x-forwarded-for": "10.8.1.1" },
      ["10.8.0.4"],
      /10\.8\.1\.1 .*externalTrafficPolicy/,
    ],
  ] as const) {
    it(
      `in production, warns once if a private address is denied: ${cause}`,
      needsAddress,
      async () => {
        const { codes, messages, onWarning } = createWarningLog();
        const guards = [{ limiter: createSetup().limiter, policy: "login", onWarning }];
        const server = await serve({ guards, trustProxy: trustProxy && [...trustProxy] });
        pretendPeer(server, "10.8.0.4");

        for (const status of [200, 200, 429])
          assert.equal((await get(server, headers)).status, status);
        assert.deepEqual(codes, []);

        vi.stubEnv("NODE_ENV", "production");
        onTestFinished(() => void vi.unstubAllEnvs());
        await get(server, headers);
        await get(server, headers);
        assert.deepEqual(codes, ["TIDEGATE_PROXY_DENIED"]);
        assert.match(messages[0]!, remedy);
      },
    );
  }

  it("believes a named proxy, whatever a visitor has shown", needsAddress, async () => {
    const guards = [{ limiter: createSetup().limiter, policy: "api" }];
    const [unnamed, named] = [
      await serve({ guards }),
      await serve({ guards, trustProxy: ["10.8.0.3"] }),
    ];
    for (const server of [unnamed, named]) {
      pretendPeer(server, "10.8.0.3");
      await get(server, { "sec-fetch-site": "same-origin", origin: "https://shop.example" });
    }

    assert.equal(await keyOf(named, "192.0.2.1"), "192.0.2.1");
  });

  it("ignores X-Forwarded-For if it trusts nobody, and warns once", needsAddress, async () => {
    const { limiter } = createSetup();
    const { codes, messages, onWarning } = createWarningLog();
    const server = await serve({ guards: [{ limiter, policy: "api", onWarning }], trustProxy: 0 });

    assert.equal(await keyOf(server, "203.0.113.7"), "127.0.0.1");
    assert.equal(await keyOf(server, "203.0.113.8"), "127.0.0.1");
    assert.deepEqual(codes, ["TIDEGATE_FORWARDED_FOR_IGNORED"]);
    assert.match(messages[0]!, adapter.proxySetting);
  });

  it(
    "warns once about X-Forwarded-For from a proxy that is not in the list",
    needsAddress,
    async () => {
      const { codes, onWarning } = createWarningLog();
      const guards = [{ limiter: createSetup().limiter, policy: "api", onWarning }];
      const server = await serve({ guards, trustProxy: ["10.0.0.0/8"] });

      assert.equal(await keyOf(server, "203.0.113.7"), "127.0.0.1");
      assert.equal(await keyOf(server, "203.0.113.8"), "127.0.0.1");
      assert.deepEqual(codes, ["TIDEGATE_FORWARDED_FOR_IGNORED"]);
    },
  );

  it("uses the address that one trusted proxy saw, as a prefix without a port", async () => {
    const { limiter } = createSetup();
    const { codes, onWarning } = createWarningLog();
    const server = await serve({ guards: [{ limiter, policy: "api", onWarning }], trustProxy: 1 });

    assert.equal(await keyOf(server, "198.51.100.1, 203.0.113.7"), "203.0.113.7");
    assert.equal(await keyOf(server, "203.0.113.9:4711"), "203.0.113.9");
    assert.equal(await keyOf(server, "2001:db8:1:2:3::4"), "2001:db8:1:2::/64");
    assert.equal(await keyOf(server, "2001:db8:1:2:ffff::5"), "2001:db8:1:2::/64");
    assert.equal(await keyOf(server, "[2001:db8:1:3::4]:443"), "2001:db8:1:3::/64");
    assert.deepEqual(codes, []);
  });

  it("trusts only the proxies in a list of IP ranges", needsAddress, async () => {
    const guards = [{ limiter: createSetup().limiter, policy: "api", onWarning() {} }];
    const server = await serve({ guards, trustProxy: ["127.0.0.1", "10.0.0.0/8", "2001:db8::7"] });

    for (const trustedHops of ["", ", 10.0.0.1", ", 2001:db8::7, ::ffff:10.0.0.1"]) {
      assert.equal(await keyOf(server, `198.51.100.1, 203.0.113.7${trustedHops}`), "203.0.113.7");
    }

    // This 6to4 address contains 10.0.0.1. It is counted as that, but not trusted as that.
    assert.equal(await keyOf(server, "198.51.100.1, 2002:a00:1::1"), "10.0.0.1");

    // The connection itself comes from no trusted proxy, so the whole header is ignored.
    const direct = await serve({ guards, trustProxy: ["10.0.0.0/8"] });
    assert.equal(await keyOf(direct, "198.51.100.1, 10.0.0.1"), "127.0.0.1");
  });

  for (const { caller, trustProxy, forwarded, proxy, options } of DENIED_CALLERS) {
    it(
      `${proxy ? "warns once" : "does not warn"} if ${caller} is denied`,
      needsAddress,
      async () => {
        const { messages, onWarning } = createWarningLog();
        const guard = { limiter: createSetup().limiter, policy: "login", onWarning, ...options };
        const server = await serve({ guards: [guard], trustProxy });

        for (const status of [200, 200, 429, 429]) {
          const response = await get(server, forwarded ? { "x-forwarded-for": forwarded } : {});
          assert.equal(response.status, status);
          assert.equal(messages.length, proxy && status === 429 ? 1 : 0);
        }
        if (proxy) assert.match(messages[0]!, new RegExp(`proxy ${proxy} .*proxy_set_header`));
      },
    );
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

    assert.partialDeepStrictEqual(error, { code: "INVALID_REQUEST", field: "key" });
    assert.match(String(error.message), /"unknown".*proxy.*key function/);
  });

  it("does not warn about proxies if the key is not an address", async () => {
    const { limiter } = createSetup();
    const { codes, onWarning } = createWarningLog();

    for (const trustProxy of [true, 0]) {
      const server = await serve({
        guards: [{ limiter, policy: "both", key: byUser, onWarning }],
        trustProxy,
      });
      assert.equal(await keyOf(server, "203.0.113.7"), "nobody");
    }

    assert.deepEqual(codes, []);
  });
}
