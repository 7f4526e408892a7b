// Follows "Migrate to Redis" in docs/backup.md. data-steps.test.ts follows the rest of that page.

import assert from "node:assert/strict";
import { followPage } from "tidegate-test-support/follow-page";
import { test } from "vitest";
import { REDIS, STORE, serviceIn } from "./service-with-data.ts";

test("a service that moves to Redis keeps its blocks and its counts", () =>
  followPage("docs/backup.md", async (terminal, block) => {
    const service = serviceIn(terminal);
    await terminal.write("tidegate.yaml", block(STORE).replace(STORE, ""));
    await service.start();
    await service.spend(40_000);
    await service.blockEve();
    await service.stop();

    await terminal.write("tidegate.yaml", block(STORE));
    await terminal.start(REDIS, "6379");
    const log = await service.start();
    await service.expectEveBlocked();
    await service.expectSpent(40_000);
    assert.match(log(), /moved the saved counts into Redis/);
  }));
