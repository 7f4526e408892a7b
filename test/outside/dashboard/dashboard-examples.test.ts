// A service without a configuration file runs example policies. The dashboard must call them examples, and speak of a
// file only once there is one. The last test is about the dashboard's header on a phone.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { type TestContext, test } from "vitest";
import { runHere, start } from "../../../packages/server/test/cli/support.ts";
import { openDashboard, POLICIES, press, save, see, startNode } from "./dashboard-browser.ts";

/** Starts a service in a folder without a configuration file, and returns its admin port. */
async function serveExamples(t: TestContext, directory: string): Promise<number> {
  const environment = {
    TIDEGATE_HTTP_PORT: "0",
    TIDEGATE_GRPC_PORT: "0",
    TIDEGATE_ADMIN_PORT: "0",
  };
  const service = start(["serve", "--banner"], { directory, environment });
  t.onTestFinished(async () => {
    service.child.kill("SIGKILL");
    await service.ended;
  });

  return eventually(() => {
    // The banner names the port that the system chose.
    const found = /:(\d+)\/#token=\S+ \(dashboard\)/.exec(service.stdout());
    assert.ok(found, service.stderr());
    return Number(found[1]);
  });
}

test("a policy is labelled as an example until there is a configuration file", async (t) => {
  const directory = temporaryFolder("examples");
  const adminPort = await serveExamples(t, directory);
  const page = await openDashboard(t, { adminPort }, "policy?name=api");
  await see(page, "Example policy");

  await press(page, "Edit limits");
  await page.getByLabel("Capacity").fill("50");
  await save(page);
  await see(page, "Changed from the example until you revert");

  await press(page, "Revert to example");
  assert.doesNotMatch(await page.locator("body").innerText(), /\bfile\b/);
  await save(page);

  const url = `http://127.0.0.1:${adminPort}`;
  // The command line uses the same word, when there is nothing left to revert.
  const revert = ["policy", "revert", "api", "--reason", "again", "--url", url];
  const secondRevert = await runHere(revert);
  assert.match(secondRevert.stderr, /The policy api is an unchanged example/);

  writeFileSync(join(directory, "tidegate.yaml"), POLICIES);
  await see(page, "From the configuration file");
});

test("on a phone, the status stays beside the logo", async (t) => {
  const page = await openDashboard(t, await startNode(t));

  await page.setViewportSize({ width: 375, height: 700 });

  const logo = (await page.locator(".brand").boundingBox())!;
  const badge = (await page.getByText("live", { exact: true }).boundingBox())!;
  // On a line of its own, the badge would begin below the logo.
  assert.ok(badge.y < logo.y + logo.height);
});
