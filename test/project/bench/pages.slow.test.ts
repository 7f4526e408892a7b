// The pages of the benchmarks: their words and charts follow the figures.

import assert from "node:assert/strict";
import { test } from "node:test";
import { LONG_SCENARIOS, WHOLE_RUN } from "../../../bench/src/benchmarks.ts";
import { mainPage, ratiosChart, readmeTable } from "../../../bench/src/pages/main-page.ts";
import { requirePlaces } from "../../../bench/src/pages/write-pages.ts";
import { drawChart } from "../../../bench/src/report/chart.ts";
import type { Section } from "../../../bench/src/report/section.ts";
import { ROOT } from "../../tidy/repository-files.ts";

const RUN = { commit: "abc1234", machine: "a machine", command: "npm run bench", sections: {} };
const SECTION: Section = {
  title: "Some, measured",
  how: "Somehow.",
  measurements: [{ contender: "one", unit: "units", values: [3] }],
  bounds: [
    { title: "met", contender: "one", atMost: 3 },
    { title: "broken", contender: "one", atMost: 0 },
  ],
};

function answersOf(ratios: Record<string, number>) {
  const comparisons = Object.entries(ratios).map(([work, ratio]) => {
    return { work, other: "X", ratio, leads: work.startsWith("usual") };
  });
  const chart = { title: "Some", hint: "", groups: [] };
  const words = { question: "How?", text: "So.", name: "some", page: "tables.md" };
  return [{ ...words, chart, section: SECTION, comparisons }];
}

test("the summary counts wins, and names every other result", () => {
  const page = mainPage(RUN, answersOf({ a: 0.5, b: 4, c: 0.97 }), [SECTION]);
  assert.match(page, /\*\*ahead\*\* in 1 of these 3 /);
  assert.match(page, /Level.*: ?\*\* 0\.97 × X \(c\)\.\n/);
  assert.match(page, /Behind:\*\* 0\.50 × X \(a\)\.\n/);
  assert.match(page, /1 of 2 checks passed/);
  assert.match(page, /\(measurements\/tables\.md#some-measured\)/);
  assert.doesNotMatch(mainPage(RUN, answersOf({ b: 4 }), []), /Level|Behind/);
});

test("the README names every loss beside the best result", () => {
  const table = readmeTable(answersOf({ a: 0.5, b: 4, c: 2, d: 0.97 }));
  assert.deepEqual(table.split("\n").slice(2), [
    "| b | 4 times as fast as X |",
    "| d | about as fast as X |",
    "| a | 50 % slower than X |",
  ]);
});

test("the chart and the README begin with the usual workloads, whatever their ratios", () => {
  const answers = answersOf({ rare: 4, "usual a": 0.5, "usual b": 2 });
  assert.deepEqual(
    ratiosChart(answers).groups.map((bars) => bars.map(({ label }) => label)),
    [["usual a ÷ X", "usual b ÷ X"], ["rare ÷ X"]],
  );
  assert.match(readmeTable(answers), /usual a . 50 % slower.*usual b . 2 times/s);
  assert.match(mainPage(RUN, answers, []), /\*\*ahead\*\* in 2 of these 3 /);
});

test("twice and half are bars of equal length, on either side of the line at 1 ×", () => {
  const svg = drawChart(ratiosChart(answersOf({ loss: 0.5, win: 2 })));
  const bar = (tone: string) => {
    return new RegExp(`class="${tone}" x="(\\d+)" y="\\d+" width="(\\d+)"`).exec(svg)!.map(Number);
  };
  const [[, winAt, winWidth], [, lossAt, lossWidth]] = [bar("ours"), bar("behind")];
  assert.equal(winWidth, lossWidth);
  assert.equal(lossAt! + lossWidth!, winAt);
  assert.ok(svg.includes(`<path d="M${winAt} `));
  assert.throws(() => drawChart(ratiosChart(answersOf({ lost: Number.NaN }))), /"lost ÷ X" is NaN/);
});

test("the handwritten pages have a place for each benchmark", () => {
  requirePlaces(ROOT, [...WHOLE_RUN, ...LONG_SCENARIOS]);
  assert.throws(() => requirePlaces(ROOT, [{ ...LONG_SCENARIOS[0]!, name: "new" }]), /no place/);
});
