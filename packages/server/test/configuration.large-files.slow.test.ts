// A configuration may have 100,000 overrides, usually in a CSV file. To keep answering requests, the service loads such
// a file in a worker thread, and receives the result in pieces. These tests cover that load, the sizes that a file
// may have, and reloads of the CSV file. Only a release tests the full counts.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { isRelease } from "tidegate-test-support/size";
import { test } from "vitest";
import { inSlices } from "../../control/src/base/slices.ts";
import { systemTimers } from "../../control/src/base/timers.ts";
import { followFile } from "../src/cli/serve/follow-file.ts";
import { loadAside } from "../src/cli/serve/load-aside.ts";
import { POLL_FILES_MS, watchFiles } from "../src/config/watch-files.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { findRejections } from "../src/configuration-rejections.ts";
import { runHere } from "./cli/support.ts";
import { accepted, inDirectory, load } from "./config/support.ts";
import { serveFiles, writeFiles } from "./frontends/envoy/support.ts";

const CSV_HEADER = "key,plan,until\n";

const POLICY = `policies:
  api:
    limits: [{ algorithm: fixed-window, limit: 1, window: 1h }]
    plans:
      pro: [{ algorithm: fixed-window, limit: 5, window: 1h }]
      pro-plus: [{ algorithm: fixed-window, limit: 9, window: 1h }]
`;
/** Returns the files of POLICY with its overrides in c.csv. */
const filesWithCsv = (csv: string) => ({
  "tidegate.yaml": `${POLICY}    overridesFile: c.csv\n`,
  "c.csv": csv,
});
const linesOf = (length: number, write: (index: number) => string) =>
  Array.from({ length }, (_, index) => `${write(index)}\n`).join("");

test("the worker thread loads the same configuration as this thread", async () => {
  const count = isRelease ? 100_000 : 2_000;
  const files = filesWithCsv(CSV_HEADER + linesOf(count, (index) => `org:${index},pro,`));
  const options = { directory: writeFiles(files), environment: { TIDEGATE_REGION: "eu" } };

  const loaded = await loadAside(options);

  assert.equal(accepted(loaded).policies.api!.overrides!.length, count);
  assert.deepEqual(loaded, await loadConfiguration(options));
});

test("a file may have more than a MiB, and overrides with limits of their own", async () => {
  const count = isRelease ? 100_000 : 1_100;
  const limits = "[{ algorithm: fixed-window, limit: 2, window: 1h }]";
  // At either count, the keys alone have 1.1 MB.
  const override = (index: number) =>
    `      - { key: "${"k".repeat(1_100_000 / count)}${index}", limits: ${limits} }`;
  const { policies } = accepted(await load(`${POLICY}    overrides:\n${linesOf(count, override)}`));
  assert.equal(policies.api!.overrides!.length, count);
});

test("the import of thousands of Envoy rules is a valid file", async () => {
  const count = isRelease ? 4_000 : 100;
  const rule = (index: number) =>
    `  - { key: customer, value: "${"c".repeat(99)}${index}", rate_limit: { unit: minute, requests_per_unit: 9 } }`;
  const directory = writeFiles({
    "e.yaml": `domain: edge\ndescriptors:\n${linesOf(count, rule)}`,
  });

  const { stdout } = await runHere(["config", "import", "e.yaml"], {}, directory);
  // Each rule becomes a policy, and one more counts the limits that Envoy sends itself.
  assert.equal(Object.keys(accepted(await load(stdout)).policies).length, count + 1);
});

test("a CSV file that is cut after any character does not apply at once", async () => {
  const loadRows = (rows: string) =>
    inDirectory(filesWithCsv(rows), (directory) =>
      loadConfiguration({ environment: {}, directory }),
    );

  for (const { header, old, added } of [
    { header: "key,plan\n", old: "a,pro\nb,pro-plus", added: "x,pro\ny,pro\nz,pro\n" },
    { header: CSV_HEADER, old: "a,pro,2099-01-01T00:00:00Z", added: "x,pro,\n" },
  ]) {
    // New rows are written above the old ones, so each cut loses or shortens an old row. Only the whole file may apply
    // at once.
    const applied = accepted(await loadRows(header + old));
    const whole = header + added + old;
    for (let length = header.length; length <= whole.length; length += 1) {
      const cut = await loadRows(whole.slice(0, length));
      if ("problems" in cut) continue;
      const mayBeCut = true;
      const rejections = await inSlices(
        findRejections(applied, cut.configuration, mayBeCut),
        systemTimers,
      );
      assert.equal(rejections.length, length < whole.length ? 1 : 0, whole.slice(0, length));
    }
  }
});

test("files that have not changed since their load are not loaded again", async () => {
  const directory = writeFiles(filesWithCsv(CSV_HEADER));
  const { versions } = await loadConfiguration({ environment: {}, directory });

  // A fake timer hands over the poll, so that the test can call it.
  let poll = (): unknown => undefined;
  let changes = 0;
  const every = (ms: number, work: () => void) => {
    assert.equal(ms, POLL_FILES_MS);
    poll = work;
    return () => undefined;
  };
  watchFiles(new Map(versions), { every }, () => changes++);

  // A change is reported at the second poll that sees it. The third shows that it is reported only once.
  for (const _ of [1, 2, 3]) await poll();
  assert.equal(changes, 0);

  writeFileSync(join(directory, "c.csv"), `${CSV_HEADER}a,pro,`);
  for (const _ of [1, 2, 3]) await poll();
  assert.equal(changes, 1);
});

test("an edited CSV file applies while the service runs, and a wrong one does not", async (context) => {
  const { source, service, http, log } = await serveFiles(
    context,
    filesWithCsv("key,plan\nann,pro"),
  );
  context.onTestFinished(followFile(source, systemTimers, service.reload).stop);
  const assertLimit = async (limit: number) => {
    const response = await http("POST", "/v1/check", { policy: "api", key: "ann", cost: 0 });
    assert.partialDeepStrictEqual(response.json, { limit });
  };

  writeFileSync(join(source.directory, "c.csv"), "key,plan\nann,gold");
  await eventually(() => assert.match(JSON.stringify(log.lines), /not applied: c.csv:2:1: plan/));
  await assertLimit(5);

  writeFileSync(join(source.directory, "c.csv"), "key,plan\nann,pro-plus");
  await eventually(() => assertLimit(9));
});
