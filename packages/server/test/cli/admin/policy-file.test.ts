import assert from "node:assert/strict";
import { test } from "vitest";
import { readPolicyFile } from "../../../src/cli/admin/policy-file.ts";
import { inDirectory } from "../../config/support.ts";

const LIMITS = "[{ algorithm: fixed-window, limit: 10_000, window: 1h }]";

function read(content: string | Uint8Array) {
  const output = { write: () => undefined };
  return inDirectory({ "p.yaml": content }, async (directory) =>
    readPolicyFile("p.yaml", { directory, environment: {}, stdout: output, stderr: output }),
  );
}

test("a policy is read as in tidegate.yaml, where a name keeps its spelling", async () => {
  const text = `\ufefflimits: ${LIMITS}\r\nplans: { 1.10: ${LIMITS} }\r\n`;
  const limits = [{ algorithm: "fixed-window", limit: 10_000, window: "1h" }];

  const sent = JSON.parse(JSON.stringify(await read(Buffer.from(text, "utf16le"))));
  assert.deepEqual(sent, { limits, plans: { "1.10": limits } });
});

test("a problem has its position", async () => {
  await assert.rejects(read(`limits: ${LIMITS.replace("_", ".")}`), {
    message: /^p.yaml:1:44: limits\[0\].limit must be a whole number, got 10\.000/,
  });
});
