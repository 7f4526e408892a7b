// Runs the servers of the start pages until they answer 429, for the HTTP frameworks that need no build.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { codeBlocks } from "tidegate-test-support/code-blocks";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

for (const name of ["Express", "Fastify", "Hono", "Koa", "Fetch handlers"]) {
  test(`the start page for ${name} denies the fourth request`, { tags: "release" }, async (t) => {
    const port = String(await freePort());
    const code = codeBlocks(`docs/start/http.md#${name}`).find(
      ({ language }) => language === "js",
    )!.code;
    const args = [
      "--conditions=@tidegate/source",
      "--input-type=module",
      "-e",
      code.replace("3000", port),
    ];
    const server = spawn(process.execPath, args, {
      cwd: ROOT,
      stdio: ["ignore", "ignore", "inherit"],
    });
    t.onTestFinished(() => {
      server.kill("SIGKILL");
    });

    for (const expected of [200, 200, 200, 429]) {
      const { status, headers } = await eventually(() => fetch(`http://localhost:${port}`));
      assert.equal(status, expected);
      assert.equal(headers.get("ratelimit-policy"), '"3-per-1m";q=3;w=60');
    }
  });
}
