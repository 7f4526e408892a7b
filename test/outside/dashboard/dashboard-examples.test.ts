import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Page } from "playwright-core";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { start } from "../../../packages/server/test/cli/support.ts";
import { openDashboard, POLICIES, see } from "./dashboard-browser.ts";

test("a policy is labelled as an example until there is a configuration file", async (t) => {
  let page: Page;
  const directory = temporaryFolder("examples");
  const environment = {
    TIDEGATE_HTTP_PORT: "0",
    TIDEGATE_GRPC_PORT: "0",
    TIDEGATE_ADMIN_PORT: "0",
  };
  const service = start(["serve", "--banner"], { directory, environment });
  t.after(async () => {
    await page?.close();
    service.child.kill("SIGKILL");
    await service.ended;
  });
  const adminPort = await eventually(() => {
    const found = /:(\d+) \(dashboard\)/.exec(service.stdout());
    assert.ok(found, service.stderr());
    return Number(found[1]);
  });
  page = await openDashboard(t, { adminPort }, "policy?name=api");
  await see(page, "Example policy");
  writeFileSync(join(directory, "tidegate.yaml"), POLICIES);
  await see(page, "From the configuration file");
});
