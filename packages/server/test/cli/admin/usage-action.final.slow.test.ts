// What still reaches a period before `tidegate usage` exports it, and what does not.

import assert from "node:assert/strict";
import { test } from "vitest";
import { createConfiguration } from "../../../src/configuration.ts";
import { createAdminClient } from "../../service-support.ts";
import { ACCESS, api, DAY_MS, FINAL_AFTER_MS, runUsage, startInJanuary } from "./usage-support.ts";

test("it waits until the range is final, and units that arrive later are in the next one", async (t) => {
  const node = await startInJanuary(t);
  const report = (id: string, cost: number) =>
    node.http("POST", "/v1/report", {
      id,
      sums: [{ policy: "api", key: "bob", cost, ageMs: DAY_MS }],
    });
  await node.check("bob", 50);
  node.clock.advanceMs(12 * DAY_MS + FINAL_AFTER_MS - 20);

  const january = runUsage(node.service, "api --previous");
  await report("in time", 3);
  const admin = createAdminClient(node.service.addresses.admin.port);
  const body = { keys: ["bob"], previous: true };
  assert.match(
    (await admin("POST", "/admin/v1/policies/api/usage", body)).text,
    /final only in 1 s/,
  );
  node.clock.advanceMs(20);
  assert.match((await january).stdout, /^bob,,month,,53,/m);

  await report("late", 40);
  assert.equal((await runUsage(node.service, "api --previous")).stdout, (await january).stdout);
  node.clock.advanceMs(30 * DAY_MS);
  assert.match((await runUsage(node.service, "api --previous")).stdout, /^bob,,month,,40,/m);
});

test("a plan reaches the period without a check, and stays on it", async (t) => {
  const node = await startInJanuary(t);
  for (const key of ["bob", "cy"]) await node.check(key, 20);
  await node.batch({
    set: [
      { key: "cy", plan: "pro" },
      { key: "new", plan: "pro" },
    ],
  });
  await node.batch({ remove: ["cy"] });

  node.clock.advanceMs(20 * DAY_MS);
  const { stdout } = await runUsage(node.service, "api --previous", "bob\ncy\nnew");
  assert.deepEqual(stdout.match(/^\w+,\w*,month,,\d+,\d+,\d+/gm), [
    "bob,,month,,20,100,0",
    "cy,pro,month,,20,1000,0",
  ]);
});

test("so does a plan from a reload of the file", async (t) => {
  const node = await startInJanuary(t);
  await node.check("bob", 20);
  const policies = { api: { ...api, overrides: [{ key: "bob", plan: "pro" }] } };
  await node.service.reload({
    configuration: await createConfiguration({ policies, access: ACCESS }),
  });
  await node.status();

  node.clock.advanceMs(20 * DAY_MS);
  assert.match(
    (await runUsage(node.service, "api --previous")).stdout,
    /^bob,pro,month,,20,1000,/m,
  );
});
