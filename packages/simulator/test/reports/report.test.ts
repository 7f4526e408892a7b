// The report of a simulation is shown as an HTML page and as a table for the terminal. Both must contain its figures,
// and the page must escape all names. Most tests share one small simulation of two configurations, one central and one
// local, with three faults. The "ideal" in a report is one exact limiter that gets all requests.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { type Report, simulate } from "tidegate-simulator";
import { test } from "vitest";
import { createTicks } from "../../src/reports/chart-ticks.ts";
import { describeFault } from "../../src/reports/describe-fault.ts";
import { linesOf, placeNames } from "../../src/reports/fault-marks.ts";
import { writePage } from "../../src/reports/report-page.ts";
import { createRows } from "../../src/reports/report-rows.ts";
import { formatReport } from "../../src/reports/report-text.ts";

const limits = [tokenBucket({ capacity: 10, refill: "10/s" })];
const HTML_NAME = `<b>"hot" & 'cold'</b>`;

function simulateExample(): Promise<Report> {
  return simulate({
    name: HTML_NAME,
    duration: "3s",
    nodes: { count: 2 },
    traffic: [
      { name: "one", rate: 50, keys: ["a"] },
      { name: HTML_NAME, rate: 20, keys: ["b"] },
    ],
    configurations: {
      [HTML_NAME]: { limits },
      local: { limits, coordination: "local" },
    },
    faults: [
      { fault: "store-refuses", at: "1s", for: "500ms" },
      { fault: "crash", at: "2s", for: "10ms", nodes: [2] },
      { fault: "clock-step", at: "2900ms", stepMs: 5 },
    ],
  });
}

test("the HTML page is complete, loads no other file, and escapes names", async () => {
  const report = await simulateExample();
  const page = writePage(report);

  assert.ok(page.startsWith("<!doctype html>") && page.endsWith("</html>\n"));
  assert.ok(!page.includes("<b>"), "names are escaped");
  assert.ok(!/<script|<link|<img|url\((?!#)|https?:/.test(page), "no resources");
  assert.match(page, /prefers-color-scheme: dark/);

  // Each configuration has a chart for wide screens, and one for narrow ones.
  for (const width of [960, 380]) {
    const charts = page.split(`<svg viewBox="0 0 ${width}`).length - 1;
    assert.equal(charts, 2, `charts of the width ${width}`);
  }
  assert.equal(page.match(/<p>Limits: burst of \d+, refilled at \d+\/s<\/p>/g)!.length, 2);
  // Three faults, in two widths of the charts of two configurations.
  assert.equal(page.match(/<rect class="fault" x/g)!.length, 3 * 2 * 2);
  assert.match(page, /store refuses \(1 s to 1.5 s\); crash, node 2 \(2 s to 2.01 s\)/);
  assert.ok(!/NaN|Infinity|undefined|null/.test(page), "no figure is missing");
  assert.equal(page, writePage(report));
});

test("the table has a column for each configuration, and rare rows only if needed", async () => {
  const report = await simulateExample();
  const rows = createRows(report);
  const labels = rows.map(({ label }) => label);
  assert.ok(labels.includes("Decided by fail-open") && labels.includes("Allowed ÷ ideal, one"));
  assert.ok(!labels.includes("Never answered"));
  for (const { values, label } of rows) assert.equal(values.length, 2, label);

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
  const heads = narrow.filter((line) => line.startsWith(" ".repeat(20)));
  assert.deepEqual(
    heads.map((line) => line.trim()),
    [HTML_NAME, "local"],
  );
  const requests = narrow.filter((line) => line.startsWith("  Requests "));
  assert.equal(requests.length, 2);
  assert.deepEqual(linesIn(10), narrow, "one column is the least");
});

function withFailedCheck(report: Report): Report {
  const [first, ...others] = report.configurations;
  const verdict = { check: "bound", held: false, detail: "too <much>", atMs: 1_500 } as const;
  return { ...report, configurations: [{ ...first!, verdicts: [verdict] }, ...others] };
}

test("the table and the page show each check and its failures", async () => {
  const report = await simulateExample();

  assert.match(formatReport(report), /Check: bound +held +held\n/);
  assert.ok(!formatReport(report).includes("FAILED"));
  assert.match(
    writePage(report),
    /<span class="word held">held<\/span> <span>local, answers: 0 requests/,
  );
  assert.ok(!writePage(report).includes('class="word failed"'));

  const failed = withFailedCheck(report);
  const failedText = formatReport(failed);
  assert.match(failedText, /Check: bound +FAILED at 1\.5 s +held\n/);
  assert.match(failedText, /Check: answers +– +held\n/);
  assert.ok(failedText.includes(`  FAILED ${HTML_NAME}, bound: too <much>\n`));
  assert.match(
    writePage(failed),
    /<span class="word failed">failed<\/span> .*, bound: too &#60;much&#62;/,
  );
});

test("the page has the conclusion first, then charts, then numbers", async () => {
  const report = await simulateExample();
  assert.match(
    writePage(report),
    /With \d+ requests to 2 nodes in 3 s and 3 faults, .*<figure>.*<table>/s,
  );
  assert.match(writePage(withFailedCheck(report)), /failed the check “bound”/);

  /** Returns a page with a configuration "cN" for each N. It allows N units where the ideal allows 1,000. */
  const pageOf = (...allowed: number[]) => {
    const configurations = allowed.map((units) => ({
      ...report.configurations[0]!,
      name: `c${units}`,
      allowedUnits: units,
      idealUnits: 1_000,
      storeCalls: units,
      requests: 2_000,
    }));
    return writePage({ ...report, configurations });
  };

  assert.match(
    pageOf(500, 1_020, 1_300),
    /“c1020” came closest .*\(2 % more\), and “c500” .*\(50 % less\)/,
  );
  assert.match(pageOf(1_000, 995), /within 1 % .* “c995” needed the fewest store calls/);
  assert.doesNotMatch(pageOf(1_000, 1_000), /fewest/);
  assert.match(pageOf(1_000), /“c1000” allowed the same amount.* 50 store calls per 100 requests/s);
});

test("the chart works if the ideal allows nothing", async () => {
  const report = await simulate({
    name: "nothing",
    duration: "1s",
    nodes: { count: 1 },
    traffic: [{ rate: 5, arrivals: "constant", cost: 50, keys: ["a"] }],
    configurations: { central: { limits } },
  });

  assert.equal(report.configurations[0]!.allowedOverIdeal, null);
  assert.ok(!/NaN|Infinity|undefined/.test(writePage(report)));
  assert.match(formatReport(report), /Allowed ÷ ideal +–/);
});

for (const { max, count, ticks } of [
  { max: 1, count: 4, ticks: [0, 0.5, 1] },
  { max: 40, count: 10, ticks: [0, 5, 10, 15, 20, 25, 30, 35, 40] },
  { max: 1_720, count: 4, ticks: [0, 500, 1_000, 1_500] },
  { max: 0.3, count: 4, ticks: [0, 0.1, 0.2, 0.3] },
] as const) {
  test(`the ticks up to ${max}`, () => assert.deepEqual(createTicks(max, count), ticks));
}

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

test("the names of faults fit into the chart without overlap", () => {
  // More names than the chart has room for: 30 faults near its start, 10 at its very end, and one with a long name.
  const faults = Array.from({ length: 40 }, (_, index) => {
    const fromMs = index < 30 ? 100 * index : 9_900 + index;
    return { fault: "partition", fromMs, untilMs: 10_000, nodes: [1, 3, 5, 7, index + 9] };
  });
  const manyNodes = Array.from({ length: 100 }, (_, index) => 2 * index);
  faults.push({ fault: "crash", fromMs: 0, untilMs: 1, nodes: manyNodes });

  const names = placeNames(faults, { left: 60, right: 960, x: (ms) => 60 + ms * 0.09 });

  assert.equal(names.length, faults.length);
  assert.equal(linesOf(names), 6, "the most lines that names may take");
  const shown = names.filter(({ line }) => line !== undefined);
  assert.ok(shown.length > 10 && shown.length < faults.length);

  const characterWidth = 7;
  for (const name of names) {
    const right = name.x + characterWidth * name.words.length;
    assert.ok(name.x >= 60 && right <= 960, name.words);
    for (const other of shown) {
      if (name === other || name.line !== other.line || other.x < name.x) continue;
      assert.ok(other.x > right, `${name.words} at ${name.x}, ${other.x}`);
    }
  }
  assert.equal(placeNames(faults.slice(0, 1), { left: 60, right: 960, x: () => 60 })[0]!.line, 0);
});

test("requested units are in the chart, or their maximum is written there", async () => {
  const noteAboveChart = async (rate: number) => {
    const page = writePage(
      await simulate({
        name: "asked",
        duration: "3s",
        nodes: { count: 1 },
        traffic: [{ rate, arrivals: "constant", keys: ["a"] }],
        configurations: { local: { limits, coordination: "local" } },
      }),
    );
    assert.match(page, />units\/s<\/text>/);
    return /<text[^>]*>(↑ [^<]*)</.exec(page)?.[1];
  };

  assert.equal(await noteAboveChart(50), undefined);
  assert.equal(await noteAboveChart(2_000), "↑ requested: up to 2,000/s");
});

test("the options of a fault are described", async () => {
  const base = { name: "faults", duration: "6s", nodes: { regions: { eu: 1, us: 1 } } } as const;
  const { faults } = await simulate({
    ...base,
    traffic: [{ rate: 5, keys: ["a"] }],
    configurations: { central: { limits } },
    faults: [
      { fault: "store-refuses", at: "1s", for: "1s", forgets: true },
      { fault: "store-hangs", at: "3s", for: "1s" },
      { fault: "store-hangs", at: "4s", for: "1s", loses: "500ms" },
      { fault: "partition", at: "1s", for: "1s", nodes: [2], lost: "answers" },
      { fault: "network", at: "1s", for: "1s", loss: 0.5, betweenRegions: { latencyMs: 300 } },
      { fault: "clock-step", at: "5s", nodes: [1], stepMs: -20 },
    ],
  });

  assert.deepEqual(faults.map(describeFault), [
    "store refuses, comes back empty",
    "store hangs",
    "store hangs, fails over without its last 500 ms",
    "partition, store | node 2, answers",
    "network, loss 0.5, latencyMs 300 between regions",
    "clock step, node 1, -20 ms",
  ]);
});

test("a partition is described by its sides", () => {
  const times = { fault: "partition", fromMs: 0, untilMs: 1 };
  const nodes = [1, 2, 3, 5, 4];
  const sides = [[1, 2, 3, 5], [4]];

  assert.equal(
    describeFault({ ...times, nodes, sides, lost: "both" }),
    "partition, nodes 1 to 3, 5 | 4",
  );
  assert.match(describeFault({ ...times, nodes, sides, lost: "back" }), / \| 4, back$/);
  assert.equal(
    describeFault({ ...times, nodes, sides, storeSide: 2, lost: "both" }),
    "partition, nodes 1 to 3, 5 | 4 and store",
  );
});
