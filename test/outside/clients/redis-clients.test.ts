// Runs the example programs of docs/redis-protocol.md: five Redis clients with their default options.
//
// Each program calls a fresh service with the page's configuration, once with a token and once without. The test
// changes only the address in the program, and looks for a correct decision in its output.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { freePort } from "tidegate-test-support/free-port";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { beforeAll, test } from "vitest";

const PAGE_PORT = "8084";
const TOKEN = "a-token-for-the-redis-clients";
const HASH = createHash("sha256").update(TOKEN).digest("hex");
const ACCESS = `access: { callers: { shop: { tokenHash: "sha256:${HASH}", permissions: [check] } } }`;
/** In the order of the page, each with the number of decisions that it prints. */
const CLIENTS = [
  { name: "ioredis", program: process.execPath, file: "check.mjs", decisions: 1 },
  { name: "node-redis", program: process.execPath, file: "check.mjs", decisions: 1 },
  { name: "redis-py", program: "python3", file: "check.py", decisions: 3 },
  { name: "go-redis", program: "go", args: ["run", "-mod=mod"], file: "check.go", decisions: 1 },
  { name: "Jedis", program: "java", file: "Check.java", decisions: 1 },
];
/**
 * The reply to a key's first check, however a language prints a list: allowed (1), a limit of 100, 99 left, no wait for
 * a retry, 100 ms until the unit is back, and no delay.
 */
const FIRST_DECISION = /\[\s*1\W+100\W+99\W+0\W+100\W+0\W/g;

const blocks = codeBlocks("docs/redis-protocol.md");
const configuration = blocks[0]!.code;
const programs = blocks.filter(({ flags }) => flags.test?.includes("redis-clients"));
const cwd = temporaryFolder("redis-clients");
const runInFolder = (program: string, ...args: string[]) =>
  promisify(execFile)(program, args, { cwd });

beforeAll(async () => {
  assert.equal(programs.length, CLIENTS.length);
  writeFileSync(
    join(cwd, "go.mod"),
    "module check\ngo 1.24\nrequire github.com/redis/go-redis/v9 v9.24.1\n",
  );
  await runInFolder(
    "npm",
    "install",
    "--prefix",
    cwd,
    "--no-audit",
    "ioredis@6.2.0",
    "redis@6.4.0",
  );
});

for (const [index, { name, program, args = [], file, decisions }] of CLIENTS.entries()) {
  for (const hasToken of [false, true]) {
    test(`${name} gets a decision ${hasToken ? "with" : "without"} a token`, async (context) => {
      const port = String(await freePort());
      const service = await startTidegate(
        `${configuration.replace(PAGE_PORT, port)}\n${hasToken ? ACCESS : ""}`,
      );
      context.onTestFinished(() => service.stop());

      // In a Redis URL, the token takes the place of the password.
      const address = `${hasToken ? `:${TOKEN}@` : ""}127.0.0.1:${port}`;
      writeFileSync(
        join(cwd, file),
        programs[index]!.code.replace(`127.0.0.1:${PAGE_PORT}`, address),
      );

      const { stdout } = await runInFolder(program, ...args, file);

      assert.equal(stdout.match(FIRST_DECISION)?.length, decisions, stdout);
    });
  }
}
