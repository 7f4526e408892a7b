// A configuration gives the same result however it was saved. If it could mean two things, the message names the cause.

import assert from "node:assert/strict";
import { test } from "vitest";
import { parseLimit } from "../src/cli/admin/limit-option.ts";
import { parseTime } from "../src/cli/admin/time-range.ts";
import { loadConfiguration } from "../src/configuration.ts";
import { accepted, inDirectory, rejected } from "./config/support.ts";

const LIMIT = "{ algorithm: fixed-window, limit: 10000, window: 1h }";
const CLEAN = `policies:
  api:
    limits:
      - ${LIMIT}
    overrides:
      - { key: acme, blocked: true, until: 2099-01-31T12:00:00Z }
`;

function load(content: string | Uint8Array) {
  return inDirectory({ "tidegate.yaml": content }, (directory) =>
    loadConfiguration({ environment: {}, directory }),
  );
}

for (const [quirk, content] of Object.entries({
  "UTF-16": Buffer.from(`\ufeff${CLEAN}`, "utf16le"),
  "Latin-1 in a comment": Buffer.from(`# M\u00fcller\n${CLEAN}`, "latin1"),
  "CR as the line end": CLEAN.replaceAll("\n", "\r"),
  "a closing bracket below its key": CLEAN.replace(
    `\n      - ${LIMIT}`,
    ` [\n      ${LIMIT}\n    ]`,
  ),
  "final dashes": `---\n${CLEAN}---\n`,
  "a space between thousands": CLEAN.replace("10000", "10 000"),
  "the time of a database": CLEAN.replace("T12:00:00Z", " 12:00:00 UTC"),
})) {
  test(`a file with ${quirk} has the policies of the clean one`, async () => {
    assert.deepEqual(accepted(await load(content)).policies, accepted(await load(CLEAN)).policies);
  });
}

for (const [quirk, content, message] of [
  [
    "a point between thousands",
    CLEAN.replace("10000", "10.000"),
    /:4:43: .*got 10\.000; .* write 10000$/,
  ],
  [
    "commas between thousands",
    CLEAN.replace("10000", "1,000,000"),
    /:4:43: .*got 1,000,000; .* write 1000000$/,
  ],
  ["a rounded key", CLEAN.replace("acme", "1.23457E+15"), /:6:16: .* has rounded.* in quotes$/],
  ["a point in a window", CLEAN.replace("1h", "3.600s"), /:4:58: .* 3600s, and otherwise 3600ms$/],
  [
    "a point in the period of a rate",
    CLEAN.replace(LIMIT, '{ algorithm: token-bucket, capacity: 5, refill: "100/3.600s" }'),
    /:4:\d+: .* 3600s, and otherwise 3600ms$/,
  ],
  [
    "an unclosed quote",
    `${CLEAN}      - key: "ada\n        blocked: true\n      - key: bob"\n        blocked: true\n`,
    /:7:15: not valid YAML: close the quote/,
  ],
  [
    "a surplus bracket",
    "a: {\n  b: 1\n}\nc: d\n}\n",
    /:5:1: not valid YAML: the bracket was never opened/,
  ],
  ["no-break spaces as indentation", CLEAN.replaceAll("  ", "\u00a0 "), /:2:1: .* no-break space/],
  ["a no-break space after a key", CLEAN.replace("acme", "acme\u00a0"), /:6:20: .* no-break space/],
  ["CR and a mistake", CLEAN.replaceAll("\n", "\r").replace("1h", "1x"), /:4:58: /],
] as const) {
  test(`a file with ${quirk} has one problem, which names it`, async () => {
    const problems = rejected(await load(content));

    assert.equal(problems.length, 1, problems.join("\n"));
    assert.match(problems[0]!, message);
  });
}

test("a rate in braces may have a comma between its thousands", async () => {
  const limit = "{ algorithm: token-bucket, refill: 1,000/h, capacity: 5 }";
  const { policies } = accepted(await load(CLEAN.replace(LIMIT, limit)));

  assert.partialDeepStrictEqual(policies.api!.limits, [{ refill: "1,000/h", capacity: 5 }]);
});

test("a decimal duration that cannot be thousands is accepted, and so is any such key", async () => {
  const content = CLEAN.replace("1h", "0.250s").replace("acme", "3.600s");

  assert.partialDeepStrictEqual(accepted(await load(content)).policies.api, {
    limits: [{ window: "0.250s" }],
    overrides: [{ key: "3.600s" }],
  });
});

test("the options of commands reject a point that may group thousands", () => {
  const advice = /write 3600s, and otherwise 3600ms/;
  assert.throws(() => parseLimit("token-bucket capacity=5 refill=100/3.600s"), advice);
  assert.throws(() => parseTime("3.600s", 0), advice);
});
