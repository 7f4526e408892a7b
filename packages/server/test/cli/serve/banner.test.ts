// On a terminal, `tidegate serve` starts with a banner: its addresses, its store, its policies, and commands to try.
// The commands must work when they are pasted. The tests write the banner for a configuration, and start no service.

import assert from "node:assert/strict";
import { test } from "vitest";
import { writeBanner } from "../../../src/cli/serve/banner.ts";
import { accepted, load, POLICIES } from "../../config/support.ts";

/** Returns the banner of a service with `text` as its tidegate.yaml, or without a file. */
async function bannerOf(
  text: string | undefined,
  { host = "127.0.0.1", storeAnswers = true } = {},
) {
  const configuration = accepted(await load(text));
  const at = (port: number) => ({ host, port });
  return writeBanner({
    version: "1.2.3",
    addresses: { http: at(18_080), grpc: at(18_081), admin: at(18_082) },
    configuration,
    file: text === undefined ? undefined : "tidegate.yaml",
    storeAnswers,
    adminToken: "tg_local",
  });
}

test("the banner has commands with a real policy and the real ports", async () => {
  const banner = await bannerOf(POLICIES);

  const curl =
    `    curl -sw '\\n' http://127.0.0.1:18080/v1/check -H 'content-type: application/json' ` +
    `-d '{"policy":"api","key":"user:42"}'\n`;
  const grpcurl =
    `    grpcurl -plaintext -d '{"policy":"api","key":"user:42"}' 127.0.0.1:18081 ` +
    "tidegate.v1.RateLimiter/CheckLimit\n";
  assert.ok(banner.includes(curl), banner);
  assert.ok(banner.includes(grpcurl), banner);
  assert.ok(
    banner.includes("Admin     http://127.0.0.1:18082/#token=tg_local (dashboard)\n"),
    banner,
  );
  assert.match(banner, /Metrics {3}http:\/\/127\.0\.0\.1:18082\/metrics\n/);
  assert.match(banner, /From {6}tidegate\.yaml\n/);
  assert.doesNotMatch(banner, /write them to tidegate\.yaml/);
});

test("the banner checks a policy of the file", async () => {
  const banner = await bannerOf(
    "policies: { jobs: { limits: [{ algorithm: concurrency, limit: 1, ttl: 1s }] } }\n",
  );
  assert.match(banner, /\/v1\/check .*"policy":"jobs".*\n.*"policy":"jobs".*\/CheckLimit\n/);
});

test("the banner replaces 0.0.0.0 and :: with an address to call", async () => {
  assert.match(
    await bannerOf(POLICIES, { host: "0.0.0.0" }),
    /http:\/\/127\.0\.0\.1:18080\/v1\/check/,
  );
  assert.match(await bannerOf(POLICIES, { host: "::" }), /http:\/\/localhost:18080\/v1\/check/);
  assert.match(
    await bannerOf(POLICIES, { host: "::1" }),
    /curl -sw '\\n' 'http:\/\/\[::1\]:18080'\/v1\/check/,
  );
});

test("without a file, the banner shows a valid example file", async () => {
  const banner = await bannerOf(undefined);
  // The example is the paragraph after these words.
  const exampleFile = /apply at once:\n\n(.*?)\n\n/s.exec(banner)?.[1];
  assert.deepEqual(Object.keys(accepted(await load(exampleFile)).policies), ["api"]);
});

test("the banner hides the password and reports an unreachable store", async () => {
  const banner = await bannerOf(`store: redis://u:hunter2@h:1\n${POLICIES}`, {
    storeAnswers: false,
  });

  assert.match(banner, /Store {5}redis:\/\/\*\*\*@h:1, not reachable yet/);
  assert.doesNotMatch(banner, /hunter2/);
});

test("a long list of policies is shortened", async () => {
  const names = Array.from({ length: 20 }, (_, index) => `p${index}`);
  const entries = names.map(
    (name) => `${name}: { limits: [{ algorithm: fixed-window, limit: 1, window: 1s }] }`,
  );

  // The banner has room for 12 of the 20 policies.
  assert.match(await bannerOf(`policies: { ${entries.join(", ")} }`), /\n {12}and 8 more\n/);
});
