// The report of a simulation as an HTML page. Most tests use an example with two configurations and three faults.
// The "ideal" in a report is one exact limiter that gets all requests.

import assert from "node:assert/strict";
import { simulate } from "tidegate-simulator";
import { describe, test } from "vitest";
import { writePage } from "../../src/reports/report-page.ts";
import { formatReport } from "../../src/reports/report-text.ts";
import { limits, simulateExample, withFailedCheck } from "./example-report.ts";

const CONFIGURATIONS = 2;
const FAULTS = 3;
/** Each configuration has a chart for wide screens, and one for narrow ones. */
const CHART_WIDTHS = [960, 380];

const writeExample = async () => writePage(await simulateExample());
const countMatches = (page: string, pattern: RegExp) => page.match(pattern)?.length;

describe("the page", () => {
  test("is a whole document with a dark theme, and loads no other file", async () => {
    const page = await writeExample();

    assert.ok(page.startsWith("<!doctype html>") && page.endsWith("</html>\n"));
    assert.match(page, /prefers-color-scheme: dark/);
    assert.doesNotMatch(page, /<script|<link|<img|url\((?!#)|https?:/);
  });

  test("escapes names", async () => {
    assert.doesNotMatch(await writeExample(), /<b>/);
  });

  test("lacks no figure", async () => {
    assert.doesNotMatch(await writeExample(), /NaN|Infinity|undefined|null/);
  });

  test("is the same each time that it is written", async () => {
    const report = await simulateExample();
    assert.equal(writePage(report), writePage(report));
  });

  test("has the conclusion first, then charts, then numbers", async () => {
    assert.match(
      await writeExample(),
      /With \d+ requests to 2 nodes in 3 s and 3 faults, .*<figure>.*<table>/s,
    );
  });

  test("shows the checks that held", async () => {
    const page = await writeExample();

    assert.match(page, /<span class="word held">held<\/span> <span>local, answers: 0 requests/);
    assert.doesNotMatch(page, /class="word failed"/);
  });

  test("shows a failed check in the conclusion, and with its escaped detail", async () => {
    const page = writePage(withFailedCheck(await simulateExample()));

    assert.match(page, /failed the check “bound”/);
    assert.match(page, /<span class="word failed">failed<\/span> .*, bound: too &#60;much&#62;/);
  });
});

describe("the conclusion", () => {
  const idealUnits = 1_000;

  /** Returns a page with a configuration "cN" for each N, which allows N units with N calls to the store. */
  async function writeComparison(allowedUnits: number[]): Promise<string> {
    const report = await simulateExample();
    const configurations = allowedUnits.map((units) => ({
      ...report.configurations[0]!,
      name: `c${units}`,
      allowedUnits: units,
      idealUnits,
      storeCalls: units,
      requests: 2 * idealUnits,
    }));
    return writePage({ ...report, configurations });
  }

  test("names the configurations that are closest to the ideal and farthest from it", async () => {
    const page = await writeComparison([500, 1_020, 1_300]);
    assert.match(page, /“c1020” came closest .*\(2 % more\), and “c500” .*\(50 % less\)/);
  });

  test("compares the store calls if all are within 1 % of the ideal", async () => {
    const page = await writeComparison([idealUnits, 995]);
    assert.match(page, /within 1 % .* “c995” needed the fewest store calls/);
  });

  test("names no winner among equals", async () => {
    assert.doesNotMatch(await writeComparison([idealUnits, idealUnits]), /fewest/);
  });

  test("describes a single configuration", async () => {
    const page = await writeComparison([idealUnits]);
    assert.match(page, /“c1000” allowed the same amount.* 50 store calls per 100 requests/s);
  });
});

describe("the charts", () => {
  test("are drawn in each width for each configuration, with its limits", async () => {
    const page = await writeExample();

    for (const width of CHART_WIDTHS) {
      assert.equal(
        countMatches(page, RegExp(`<svg viewBox="0 0 ${width}`, "g")),
        CONFIGURATIONS,
        `width ${width}`,
      );
    }
    assert.equal(
      countMatches(page, /<p>Limits: burst of \d+, refilled at \d+\/s<\/p>/g),
      CONFIGURATIONS,
    );
  });

  test("mark each fault", async () => {
    const page = await writeExample();

    assert.equal(
      countMatches(page, /<rect class="fault" x/g),
      FAULTS * CONFIGURATIONS * CHART_WIDTHS.length,
    );
    assert.match(page, /store refuses \(1 s to 1.5 s\); crash, node 2 \(2 s to 2.01 s\)/);
  });

  /** Returns the note with an arrow, which a chart has if a line runs off its top. */
  async function noteAboveChart({ rate }: { rate: number }) {
    const report = await simulate({
      name: "asked",
      duration: "3s",
      nodes: { count: 1 },
      traffic: [{ rate, arrivals: "constant", keys: ["a"] }],
      configurations: { local: { limits, coordination: "local" } },
    });
    const page = writePage(report);
    assert.match(page, />units\/s<\/text>/);
    return /<text[^>]*>(?<note>↑ [^<]*)</.exec(page)?.groups?.note;
  }

  test("have a note on the requested units only if these do not fit", async () => {
    assert.equal(await noteAboveChart({ rate: 50 }), undefined);
    assert.equal(await noteAboveChart({ rate: 2_000 }), "↑ requested: up to 2,000/s");
  });
});

test("the page and the table have no broken figure if the ideal allows nothing", async () => {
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
