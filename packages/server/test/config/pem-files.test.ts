import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "vitest";
import { loadConfiguration } from "../../src/configuration.ts";
import { accepted, inDirectory, POLICIES, rejected } from "./support.ts";

const FIXTURES = new URL("../../../../test/fixtures/tls/nodes/", import.meta.url);
const pem = (name: string) => readFileSync(new URL(`${name}.pem`, FIXTURES), "utf8");
const FILES = { cert: pem("certificate"), key: pem("key"), clientCa: pem("ca") };

function load(files: Record<string, string | Uint8Array>) {
  const yaml = `${POLICIES}tls: { cert: cert, key: key, clientCa: clientCa }`;
  return inDirectory({ "tidegate.yaml": yaml, ...FILES, ...files }, (directory) =>
    loadConfiguration({ environment: {}, directory }),
  );
}

for (const setting of ["cert", "clientCa"] as const) {
  test(`a cut certificate in tls.${setting} is reported with its line`, async () => {
    const whole = FILES[setting];
    const problems = rejected(await load({ [setting]: whole + FILES.clientCa.slice(0, 300) }));

    const line = whole.split("\n").length;
    assert.match(
      problems.join(),
      new RegExp(`tls.${setting} must .* in line ${line} is cut or damaged$`),
    );
  });
}

test("a chain may be joined from files without a last line break", async () => {
  assert.ok(accepted(await load({ cert: FILES.cert.trimEnd() + FILES.clientCa })).tls);
});

test("the files may be saved on Windows", async () => {
  const saved = Object.entries(FILES).map(([name, text]) => [
    name,
    Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le"),
  ]);
  assert.ok(accepted(await load(Object.fromEntries(saved))).tls);
});
