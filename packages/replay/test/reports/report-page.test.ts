// The report of a replay as an HTML page.

import assert from "node:assert/strict";
import { tokenBucket } from "tidegate";
import { replayLog, writePage } from "tidegate-replay";
import { describe, test } from "vitest";
import { read } from "../logs/support.ts";

/** The page has a chart for wide screens, and one for narrow ones. */
const CHART_WIDTHS = [960, 380];
/** The name of the log, and the key of its caller. */
const HTML_NAME = "<b>hot&cold</b>";

/** Returns the page for one caller who sends `rate` requests a second for three seconds, under a limit of 10. */
function writeExample({ rate = 50, cost = 1 } = {}): string {
  const rows = Array.from(
    { length: 3 * rate },
    (_, index) => `${Math.floor((1_000 * index) / rate)},${HTML_NAME},${cost}`,
  );
  const log = read(`ms,key,cost\n${rows.join("\n")}`, { cost: "cost" });
  const policy = { limits: [tokenBucket({ capacity: 10, refill: "10/s" })] };
  return writePage(replayLog(log, { policy, cost: "cost" }), HTML_NAME);
}

describe("the page", () => {
  test("is a whole document with a dark theme, and loads no other file", () => {
    const page = writeExample();

    assert.ok(page.startsWith("<!doctype html>") && page.endsWith("</html>\n"));
    assert.match(page, /prefers-color-scheme: dark/);
    assert.doesNotMatch(page, /<script|<link|<img|url\((?!#)|https?:/);
  });

  test("escapes the name of the log and the keys", () => {
    const page = writeExample();

    assert.doesNotMatch(page, /<b>/);
    assert.match(page, /<h1>Replay of &#60;b&#62;hot.*<th>&#60;b&#62;hot/s);
  });

  test("lacks no figure, even if all requests or none are denied", () => {
    for (const example of [{}, { cost: 50 }, { rate: 1 }]) {
      assert.doesNotMatch(writeExample(example), /NaN|Infinity|undefined|null/);
    }
  });

  test("is the same each time that it is written", () => {
    assert.equal(writeExample(), writeExample());
  });

  test("has the conclusion first, then the limits, the chart and the callers", () => {
    assert.match(
      writeExample(),
      /Denied: 111 of 150 requests.*<p>Limits: burst of 10, refilled at 10\/s<\/p>.*<figure>.*<table>/s,
    );
  });
});

describe("the chart", () => {
  test("is drawn in each width", () => {
    const widths = writeExample().match(/(?<=<svg viewBox="0 0 )\d+(?= \d+" role="img")/g);
    assert.deepEqual(widths?.map(Number), CHART_WIDTHS);
  });

  test("has the rates of each interval, and shades only denials", () => {
    assert.match(writeExample(), /<title>day 1 00:00:01: requested 50\/s, allowed 10\/s</);
    assert.match(writeExample(), /<path class="denied" d="M/);
    assert.match(writeExample({ rate: 5 }), /<path class="denied" d=""/);
  });

  test("has a note on the requested units only if these do not fit", () => {
    const noteAt = (rate: number) => /<text[^>]*>(↑ [^<]*)</.exec(writeExample({ rate }))?.[1];

    assert.equal(noteAt(20), undefined);
    assert.equal(noteAt(2_000), "↑ requested: up to 2,000/s");
  });
});
