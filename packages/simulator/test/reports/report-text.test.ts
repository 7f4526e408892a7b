// The table of a simulation's report: its rows, and their text for the terminal. Most tests use an example with a
// central and a local configuration. The "ideal" in a report is one exact limiter that gets all requests.

import assert from "node:assert/strict";
import { simulate } from "tidegate-simulator";
import { test } from "vitest";
import { writePage } from "../../src/reports/report-page.ts";
import { createRows } from "../../src/reports/report-rows.ts";
import { formatReport } from "../../src/reports/report-text.ts";
import { HTML_NAME, limits, simulateExample, withFailedCheck } from "./example-report.ts";

test("the table has a column for each configuration, and rare rows only if needed", async () => {
  const report = await simulateExample();
  const rows = createRows(report);
  const labels = rows.map(({ label }) => label);
  assert.ok(labels.includes("Decided by fail-open") && labels.includes("Allowed ÷ ideal, one"));
  assert.ok(!labels.includes("Never answered"));
  for (const { values, label } of rows) assert.equal(values.length, 2, label);
});

test("the text has the scenario, its faults and a column for each configuration", async () => {
  const report = await simulateExample();

  const text = formatReport(report);
  assert.match(text, /2 nodes, 3 s of traffic, seed 1/);
  assert.match(text, /2\.9 s: clock step, nodes 1, 2, \+5 ms/);
  assert.match(text, /Coordination +central +local\n/);
  const { requests } = report.configurations[0]!;
  assert.match(text, new RegExp(`Requests +${requests} +${requests}\n`));
});

test("figures are formatted: none as 0, large ones with separators", async () => {
  const report = await simulateExample();
  const [central, local] = report.configurations;

  // The ideal allowed nothing in this second, so the excess is given in percent of one unit.
  const worstSecond = { second: 1, allowedUnits: 2_561, idealUnits: 0, over: 2_561 };
  const rows = createRows({ ...report, configurations: [{ ...central!, worstSecond }, local!] });
  const valuesOf = (label: string) => rows.find((row) => row.label === label)!.values;

  assert.match(valuesOf("Store calls per request")[0]!, /^0\.\d{3}$/);
  assert.equal(valuesOf("Store calls per request")[1], "0");
  assert.equal(valuesOf("Worst second over ideal")[0], "+256,000 % at 1 s");
});

test("a narrow terminal gets several tables", async () => {
  const report = await simulateExample();
  const linesIn = (columns: number) => formatReport(report, columns).split("\n");
  const whole = linesIn(Number.POSITIVE_INFINITY);
  const width = Math.max(...whole.map((line) => line.length));
  assert.deepEqual(linesIn(width), whole);

  const narrow = linesIn(width - 1);
  assert.ok(narrow.every((line) => line.length < width));

  // Only the head of a table begins with a blank label.
  const blankLabel = " ".repeat(20);
  const heads = narrow.filter((line) => line.startsWith(blankLabel));
  assert.deepEqual(
    heads.map((line) => line.trim()),
    [HTML_NAME, "local"],
  );
  const requests = narrow.filter((line) => line.startsWith("  Requests "));
  assert.equal(requests.length, 2);
  assert.deepEqual(linesIn(10), narrow, "one column is the least");
});

test("the text shows the checks that held", async () => {
  const text = formatReport(await simulateExample());

  assert.match(text, /Check: bound +held +held\n/);
  assert.doesNotMatch(text, /FAILED/);
});

test("the text shows a failed check with its time and detail, and a dash for a check without a verdict", async () => {
  const text = formatReport(withFailedCheck(await simulateExample()));

  assert.match(text, /Check: bound +FAILED at 1\.5 s +held\n/);
  assert.match(text, /Check: answers +– +held\n/);
  assert.ok(text.includes(`  FAILED ${HTML_NAME}, bound: too <much>\n`));
});

test("gossip messages are a row of the table", async () => {
  const report = await simulate({
    name: "gossip",
    duration: "2s",
    nodes: { count: 3 },
    traffic: [{ rate: 100, keys: ["a"] }],
    configurations: { central: { limits }, gossip: { limits, coordination: "gossip" } },
  });

  const [central, gossip] = report.configurations;
  assert.deepEqual(central!.messages, { sent: 0, sentBytes: 0, arrived: 0, arrivedBytes: 0 });

  const { sent, sentBytes } = gossip!.messages;
  const rowOf = (label: string) => createRows(report).find((row) => row.label === label)!.values;
  const parseFigure = (text: string) => Number(text.replaceAll(",", ""));
  const nodeSeconds = 3 * 2;
  const messageRate = parseFigure(rowOf("Messages per node per second")[1]!);
  const byteRate = parseFigure(rowOf("Bytes per node per second")[1]!);
  assert.equal(rowOf("Messages per node per second")[0], "0");
  assert.ok(Math.abs(messageRate / (sent / nodeSeconds) - 1) < 0.01);
  assert.ok(Math.abs(byteRate / (sentBytes / nodeSeconds) - 1) < 0.01);
  assert.ok(writePage(report).includes("Bytes per node per second"));
});
