// Changes through the admin API outlast the node: it saves them in its data directory, and can export its policies as a
// configuration file. A failed admin call rejects with "STATUS detail".

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { accepted, load } from "../../config/support.ts";
import { bucket, startNode } from "./support.ts";

const calendarLimit = (limit: number, per: string) => [
  { algorithm: "calendar-window", name: per, limit, per },
];
const PAID = { limits: calendarLimit(10, "year"), plans: { pro: calendarLimit(100, "month") } };

test("each kind of change survives a restart, and a damaged file stops the start", async (context) => {
  const data = { directory: temporaryFolder("admin"), counts: false };
  const original = await startNode(context, { data });
  await original.override({ key: "a", blocked: true });
  await original.call("PUT", "/policies/paid", { definition: PAID });
  await original.override({ key: "a", plan: "pro" }, "paid");
  await original.call("POST", "/policies/paid/grants", { key: "a", units: 5 });
  await original.undo(await original.call("POST", "/policies/paid/grants", { key: "a", units: 2 }));
  await original.service.drain();

  const restarted = await startNode(context, { data });
  assert.equal((await restarted.check("a")).allowed, false);
  // The plan "pro" has 100 units, and the grant of 5 was not undone.
  assert.equal((await restarted.check("a", 1, "paid")).limit, 105);
  await restarted.service.drain();

  writeFileSync(join(data.directory, "port-0/tidegate.db"), "no database");
  await assert.rejects(startNode(context, { data }), /tidegate\.db cannot be read.* Restore it/);
});

test("a change that cannot be saved is rejected", async (context) => {
  const node = await startNode(context, {
    // A file cannot serve as a directory.
    data: { directory: import.meta.filename, counts: false },
  });
  await assert.rejects(
    node.override({ key: "a", blocked: true }),
    /503 Nothing was changed.* set data.directory/,
  );
  assert.equal((await node.check("a")).allowed, true);
});

test("the export is a valid file with the same policies", async (context) => {
  const node = await startNode(context);
  const limits = [
    { algorithm: "burst", rate: "10/s", upTo: "20/s", for: "5s" },
    {
      algorithm: "calendar-window",
      limit: 9,
      per: "year",
      startsOn: "04-01",
      name: "007",
      soft: true,
    },
  ];
  await node.call("PUT", "/policies/api", {
    definition: { limits, plans: { pro: bucket(3) }, blockFor: "1m" },
  });
  // These keys change their meaning in YAML unless they are quoted.
  for (const key of ["0123", "*: #", "null"]) {
    await node.override({ key, limits: bucket(2), for: "1d" });
  }

  const text = await node.call<string>("GET", "/policies?format=yaml");
  const { policies } = accepted(await load(text));
  const importer = await startNode(context, { policies });

  // The second node has all of it from its file, so the fields that tell where a setting came from differ.
  const withoutOrigins = (policyList: object) =>
    JSON.stringify(policyList, (name, value) =>
      name === "origin" || name === "difference" ? undefined : value,
    );
  assert.equal(withoutOrigins(await importer.policies()), withoutOrigins(await node.policies()));
});
