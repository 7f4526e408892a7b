// Messages about a configuration quote wrong values, and end up in logs. A Redis URL may contain a password, so
// redactText() replaces the credentials and parameters of each URL with ***. That must work even if the URL is broken
// or in the wrong place. The secret to hide is "S3CRET" in the tests that load a configuration.

import assert from "node:assert/strict";
import { redactText, redactUrl } from "tidegate/internal/options";
import { fc } from "tidegate-test-support/fast-check";
import { test } from "vitest";
import { VARIABLES } from "../src/configuration.ts";
import { load, POLICIES, rejected } from "./config/support.ts";

test("finds addresses inside a message", () => {
  assert.equal(
    redactText('cannot reach "redis://u:p@h:1" or rediss://:q@[::1]/2, nor redis://h?p=x'),
    'cannot reach "redis://***@h:1" or rediss://***@[::1]/2, nor redis://h?***',
  );
});

test("the error about an address never contains its password", async () => {
  const password = fc.string({ minLength: 6, maxLength: 20 }).map((text) => `S3CRET${text}`);
  const scheme = fc.constantFrom(
    "redis",
    "rediss",
    "redis+cluster",
    "redis+sentinel",
    "REDIS",
    "http",
  );
  const oddHost = fc.constantFrom("host:99999", "", "a b", "host/x/y", "host:1,host:2/1", "[::1");

  await fc.assert(
    fc.property(scheme, password, oddHost, async (schemeName, secret, host) => {
      const store = JSON.stringify(`${schemeName}://user:${secret}@${host}`);
      assert.doesNotMatch(rejected(await load(`${POLICIES}store: ${store}`)).join(), /S3CRET/);
    }),
  );
});

test("redacts a word as long as a file", () => {
  // Each word looks like the start of a URL throughout. A pattern that backtracks would not finish in time.
  for (const part of ["a", "a:", "a://", "a1"]) {
    const word = part.repeat(250_000);
    assert.equal(redactText(`${word} r://u:p@h`), `${word} r://***@h`);
  }
});

const URL_WITH_PASSWORD = "redis://user:S3CRET@host";
const POLICIES_WITH_REGIONS = POLICIES.replace("] }", "], regions: { eu: 1 } }");

test("a URL in the wrong place of the file does not show its password", async () => {
  // "URL" marks the wrong place: as a value, as a key, or as an alias.
  for (const text of [
    `${POLICIES}tls: { cert: URL, key: URL, clientCa: URL }`,
    `${POLICIES}store: rediss://h\nredis: { tls: { ca: URL } }`,
    `${POLICIES}envoy: { files: URL }`,
    `${POLICIES}data: { directory: URL }`,
    `${POLICIES_WITH_REGIONS}region: URL`,
    `${POLICIES}forwardAuth: { URL: { policy: api, key: path, other: 1 } }`,
    `${POLICIES}access: { callers: { URL: {} } }`,
    "policies: { URL: {} }",
    `${POLICIES}URL: 1\nURL: 2`,
    `${POLICIES}store: *URL`,
  ]) {
    const problems = rejected(await load(text.replaceAll("URL", URL_WITH_PASSWORD))).join("\n");

    assert.match(problems, /redis:\/\/\*\*\*@host/, text);
    assert.doesNotMatch(problems, /S3CRET/, text);
  }
});

test("a URL in the wrong variable does not show its password", async () => {
  for (const variable of VARIABLES) {
    const loaded = await load(`${POLICIES_WITH_REGIONS}store: rediss://h`, {
      [variable]: URL_WITH_PASSWORD,
    });
    assert.doesNotMatch([...rejected(loaded), ...loaded.warnings].join(), /S3CRET/, variable);
  }
});

test("a private key in place of its file is not shown", async () => {
  const environment = { TIDEGATE_TLS_KEY: "-----BEGIN PRIVATE KEY-----\nS3CRET" };
  assert.deepEqual(rejected(await load(POLICIES, environment)), [
    "TIDEGATE_TLS_KEY must be the path of a PEM file, got its content",
  ]);
});

test("a parameter with an @ is hidden whole", () => {
  // The @ may also end a password, and then "host" would be a part of it. So nothing is shown.
  for (const redact of [redactText, redactUrl]) {
    assert.equal(redact("redis://host?password=ab@cd"), "redis://***");
  }
});
