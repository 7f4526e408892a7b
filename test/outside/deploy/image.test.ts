// Runs image-contract.ts in a network of its own, which has only a loopback.

import assert from "node:assert/strict";
import { runNested } from "tidegate-test-support/nested-run";
import { test } from "vitest";
import { ownNetworkCommand } from "./image-container.ts";

test("the image keeps its contract, in a network of its own", async () => {
  const passed = await runNested({
    files: ["test/outside/deploy/image-contract.ts"],
    wrapper: ownNetworkCommand(),
    env: process.env,
  });
  assert.ok(passed >= 10, `only ${passed} tests ran`);
});
