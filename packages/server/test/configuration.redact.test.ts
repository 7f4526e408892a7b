// No message shows a password, however broken the address that contains it.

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
  const rest = fc.constantFrom("host:99999", "", "a b", "host/x/y", "host:1,host:2/1", "[::1");

  await fc.assert(
    fc.property(scheme, password, rest, async (name, secret, host) => {
      const store = JSON.stringify(`${name}://user:${secret}@${host}`);
      assert.doesNotMatch(rejected(await load(`${POLICIES}store: ${store}`)).join(), /S3CRET/);
    }),
  );
});

test("redacts a word as long as a file", () => {
  for (const part of ["a", "a:", "a://", "a1"]) {
    const word = part.repeat(250_000);
    assert.equal(redactText(`${word} r://u:p@h`), `${word} r://***@h`);
  }
});

const ADDRESS = "redis://user:S3CRET@host";
const REGIONS = POLICIES.replace("] }", "], regions: { eu: 1 } }");

test("a URL in the wrong place of the file does not show its password", async () => {
  for (const text of [
    `${POLICIES}tls: { cert: URL, key: URL, clientCa: URL }`,
    `${POLICIES}store: rediss://h\nredis: { tls: { ca: URL } }`,
    `${POLICIES}envoy: { files: URL }`,
    `${POLICIES}data: { directory: URL }`,
    `${REGIONS}region: URL`,
    `${POLICIES}forwardAuth: { URL: { policy: api, key: path, other: 1 } }`,
    `${POLICIES}access: { callers: { URL: {} } }`,
    "policies: { URL: {} }",
    `${POLICIES}URL: 1\nURL: 2`,
    `${POLICIES}store: *URL`,
  ]) {
    const problems = rejected(await load(text.replaceAll("URL", ADDRESS))).join("\n");

    assert.match(problems, /redis:\/\/\*\*\*@host/, text);
    assert.doesNotMatch(problems, /S3CRET/, text);
  }
});

test("a URL in the wrong variable does not show its password", async () => {
  for (const variable of VARIABLES) {
    const loaded = await load(`${REGIONS}store: rediss://h`, { [variable]: ADDRESS });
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
  for (const redact of [redactText, redactUrl]) {
    assert.equal(redact("redis://host?password=ab@cd"), "redis://***");
  }
});
