// Reads the rate limit headers of other APIs. readQuotas() returns each quota as the units that remain and the time
// until its reset, and readWaitMs() returns the wait that Retry-After and its relatives ask for. In the IETF drafts of
// RateLimit, `r` or `a` is what remains, and `t` or `w` the seconds until the reset. It is always 07:28:00 UTC on 21
// October 2026, which is 1792567680 in Unix seconds.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "vitest";
import { readQuotas, readWaitMs } from "../../../src/outgoing/pauses/quota-headers.ts";

const NOW_MS = Date.UTC(2026, 9, 21, 7, 28);
const PAGE = new URL("../../../../../docs/api-headers.md", import.meta.url);
/** A reset 30 s after NOW_MS, in Unix seconds. */
const UNIX_RESET = ["X-RateLimit-Remaining: 5", "X-RateLimit-Reset: 1792567710"];
const DATE = "Date: Wed, 21 Oct 2026 07:28:00 GMT";

function headersOf(lines: readonly string[]): Headers {
  return new Headers(lines.map((line) => line.split(": ") as [string, string]));
}

/** Describes each quota in the headers as "REMAINING for MILLISECONDS". */
function quotasOf(lines: readonly string[], nowMs = NOW_MS): string {
  const quotas = readQuotas(headersOf(lines), nowMs);
  return quotas.map(({ remaining, resetAfterMs }) => `${remaining} for ${resetAfterMs}`).join(", ");
}

/** Returns the rows of the page's table, which begin with a link. Each describes 50 units that reset in 30 s. */
const readDocumentedRows = () => readFileSync(PAGE, "utf8").match(/^\| \[.*/gm)!;
/** Returns each `Name: value` that a row has in backticks. */
const headerLinesIn = (row: string) => row.match(/(?<=`)[\w-]+: [^`]+/g)!;

test("the headers of each source in the documentation are read", () => {
  for (const row of readDocumentedRows()) {
    assert.equal(quotasOf(headerLinesIn(row)), "50 for 30000", row);
  }
});

for (const [text, ms] of [
  // Seconds from now.
  ["0", 0],
  ["0s", 0],
  ["2.007", 2_007],
  // Unix time in seconds, in milliseconds, and in the past.
  ["1792567710.123", 30_123],
  ["1792567710500", 30_500],
  ["1470173023", 0],
  // The three dates of HTTP, and ISO 8601.
  ["Wed, 21 Oct 2026 07:28:30 GMT", 30_000],
  ["Wednesday, 21-Oct-26 07:28:30 GMT", 30_000],
  ["Sun Nov  1 07:28:00 2026", 11 * 86_400_000],
  ["2026-10-21T09:28:30.250+02:00", 30_250],
  // Durations as Go writes them, rounded up.
  ["6m0s", 360_000],
  ["2m59.56s", 179_560],
  ["1h0m1s", 3_601_000],
  ["12ms", 12],
  ["1.5ms", 2],
] as const) {
  test(`"${text}" is ${ms} ms as a reset and as a wait, also if it is repeated`, () => {
    const lines = [
      "X-Rate-Limit-Remaining: 5",
      `X-Rate-Limit-Reset: ${text}`,
      `Retry-After: ${text}`,
    ];
    for (const sent of [lines, [...lines, ...lines]]) {
      assert.equal(quotasOf(sent), `5 for ${ms}`);
      assert.equal(readWaitMs(headersOf(sent), NOW_MS), ms);
    }
  });
}

const QUOTAS: [name: string, lines: string[], expected: string][] = [
  // The IETF drafts.
  [
    "each item of a list is a quota",
    ['RateLimit: "a"; r=1; t=2, "b";t=9;r=3;pk=:QQ==:'],
    "1 for 2000, 3 for 9000",
  ],
  [
    "draft 12 names the parameters a and w",
    ['RateLimit: "minute";a=5;w=30, "day";w=900;a=80', 'RateLimit-Policy: "minute";q=9;w=60'],
    "5 for 30000, 80 for 900000",
  ],
  [
    "a used-up quota of draft 12 without a reset lasts for the window of its policy",
    ['RateLimit: "minute";a=0', 'RateLimit-Policy: "minute";q=9;w=60'],
    "0 for 60000",
  ],
  ["an item may have the names of both drafts", ['RateLimit: "a";r=1;t=2;a=1;w=2'], "1 for 2000"],
  ["a quoted name has no parameters", ['RateLimit: "a\\";r=0;t=9, b";r=1;t=2'], "1 for 2000"],
  [
    "a quota without a reset is ignored",
    ['RateLimit: "a";r=0, "b";r=1;t=2', "RateLimit-Remaining: 0"],
    "1 for 2000",
  ],
  [
    "a used-up quota without a reset lasts for the window of its own policy",
    ['RateLimit: "a,b";r=0, "day";r=7', 'RateLimit-Policy: "day";q=9;w=86400, "a,b";q=2;w=8'],
    "0 for 8000",
  ],
  [
    "a reset in any header comes before the window",
    [
      "RateLimit: a;r=0",
      "RateLimit-Policy: a;w=60",
      "RateLimit-Remaining: 0",
      "RateLimit-Reset: 2",
    ],
    "0 for 2000",
  ],
  ["a policy without a window gives no reset", ["RateLimit: a;r=0", "RateLimit-Policy: a;q=2"], ""],
  // A header for each number.
  [
    "repeated headers form pairs",
    ["RateLimit-Remaining: 1, 3", "RateLimit-Reset: 2, 9"],
    "1 for 2000, 3 for 9000",
  ],
  [
    "Discord's Reset-After comes before its Reset",
    [...UNIX_RESET, "X-RateLimit-Reset-After: 64.57"],
    "5 for 64570",
  ],
  [
    "OpenAI's tokens are a quota",
    ["x-ratelimit-remaining-tokens: 149984", "x-ratelimit-reset-tokens: 6m0s"],
    "149984 for 360000",
  ],
  [
    "Anthropic's tokens are a quota",
    [
      "anthropic-ratelimit-input-tokens-remaining: 0",
      "anthropic-ratelimit-input-tokens-reset: 2026-10-21T07:28:01Z",
    ],
    "0 for 1000",
  ],
  [
    "Azure's -1 is no quota",
    ["x-ratelimit-remaining-tokens: -1", "x-ratelimit-reset-tokens: 0"],
    "",
  ],
  ["an empty header is not 0", ["RateLimit-Remaining: ", "RateLimit-Reset: 5"], ""],
];

for (const [name, lines, expected] of QUOTAS) {
  test(name, () => assert.equal(quotasOf(lines), expected));
}

test("a quota in two forms has the more exact reset", () => {
  const withRelativeReset = (seconds: number) =>
    quotasOf([...UNIX_RESET, `RateLimit: "a";r=5;t=${seconds}`], NOW_MS + 400);
  // 400 ms have passed, so the Unix reset is 29.6 s away. A reset that is far from it belongs to another quota.
  assert.equal(withRelativeReset(30), "5 for 29600");
  assert.equal(withRelativeReset(29), "5 for 29000");
  assert.equal(withRelativeReset(60), "5 for 29600, 5 for 60000");
});

// Date is rounded down to a second, and the response may take another to arrive. Within those two seconds our clock is
// believed, up to the latest time at which the response can have been sent. Outside them, Date replaces it.
for (const [aheadMs, ms] of [
  [900, 29_100],
  [1_200, 29_000],
  [60_000, 30_000],
  [-60_000, 30_000],
] as const) {
  test(`if our clock is ${aheadMs} ms ahead of Date, a time 30 s after Date is ${ms} ms away`, () => {
    assert.equal(quotasOf([...UNIX_RESET, DATE], NOW_MS + aheadMs), `5 for ${ms}`);
    assert.equal(readWaitMs(headersOf(["Retry-After: 1792567710", DATE]), NOW_MS + aheadMs), ms);
  });
}

test("the wait is the longest valid one, and milliseconds come first", () => {
  const waitOf = (...lines: string[]) => readWaitMs(headersOf(lines), NOW_MS);
  assert.equal(waitOf(), 0);
  assert.equal(waitOf("Retry-After: May 5"), 0);
  assert.equal(waitOf("Retry-After: 2,3, soon", "Retry-After-Ms: soon"), 3_000);
  assert.equal(waitOf("Retry-After: 2", "Retry-After-Ms: 1200.5"), 1_201);
  assert.equal(waitOf("X-Ms-Retry-After-Ms: 20"), 20);
});
