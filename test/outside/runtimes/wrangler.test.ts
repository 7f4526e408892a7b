// The example for Cloudflare under the real wrangler, with the packed library. Only `npm run test:release` runs it.

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";
import { bin, env, install, project, run, serve } from "./project.ts";

const WRANGLER = "wrangler@4.178.0";

Object.assign(env, { WRANGLER_SEND_METRICS: "false", XDG_CONFIG_HOME: project });

test("wrangler bundles and serves the example", { tags: "release" }, async (t) => {
  await install([], [WRANGLER]);
  cpSync(join(ROOT, "examples/cloudflare"), project, { recursive: true });

  assert.match(await run(bin("wrangler"), "deploy", "--dry-run"), /COUNTS \(TidegateCounts\)/);

  const get = await serve(t, bin("wrangler"), (port) => ["dev", "--local", `--port=${port}`]);
  let addresses = 0;
  // On a busy machine, a check may time out.
  await eventually(async () => {
    const address = `198.51.100.${++addresses}`;
    const statuses = [];
    for (let count = 0; count < 4; count += 1) statuses.push((await get("/", address)).status);
    assert.deepEqual(statuses, [200, 200, 200, 429]);
  }, 20_000);
});
