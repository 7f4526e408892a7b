// Runs the commands of docs/start/service.md: they generate a client in Python, and call a service.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";

const YAML =
  "policies: { login: { limits: [{ algorithm: token-bucket, capacity: 1, refill: 1/1d }] } }";
/** In the order of the page. */
const EXAMPLES = [
  { language: "curl", output: /^\{"allowed":true.*\{"allowed":false/s },
  { language: "python", output: /^allowed, 0 left\ndenied, retry in \d{8} ms\n$/ },
];
const blocks = codeBlocks("docs/start/service.md").filter(({ flags }) =>
  flags.test?.endsWith("languages.test.ts"),
);

for (const [index, { language, output }] of EXAMPLES.entries()) {
  test(`the example in ${language} is allowed once, and then denied`, async (t) => {
    const service = await startTidegate(YAML);
    const cwd = temporaryFolder("language");
    t.onTestFinished(() => service.stop());
    cpSync("packages/server/proto", join(cwd, "proto"), { recursive: true });
    if (language !== "curl") cpSync(`examples/${language}`, cwd, { recursive: true });

    const { code } = blocks[index]!;
    const commands = code
      .replace(":8080", `:${service.httpPort}`)
      .replace(":8081", `:${service.grpcPort}`);
    // The last line makes the call, so it runs twice.
    const lastLine = commands.trim().split("\n").at(-1);
    const script = `${commands}\n${lastLine}`;

    const { stdout } = await promisify(execFile)("bash", ["-ec", script], { cwd });

    assert.match(stdout, output);
  });
}
