// Four places interpret limits without the library's arithmetic, so no type tells them about a new option of an
// algorithm. When you add one, these tests fail for each place. Decide whether its code must handle the option, and
// enter it in that place's `handles` or `ignores`, or in COMPILED_OPTIONS. Options are written "algorithm.option".

import assert from "node:assert/strict";
import { ALGORITHMS } from "tidegate/internal/options";
import { describe, test } from "vitest";
import { allFiles, read } from "./repository-files.ts";

/** Every place gets these as they are. */
const COMMON_OPTIONS = ["name", "unit", "soft"];

/** The library compiles these into the size and the window of a limit, so no other place needs to know them. */
const COMPILED_OPTIONS = [
  "token-bucket.capacity",
  "token-bucket.refill",
  "fixed-window.limit",
  "fixed-window.window",
  "sliding-window.limit",
  "sliding-window.window",
  "sliding-log.limit",
  "sliding-log.window",
  "leaky-bucket.rate",
  "leaky-bucket.queue",
  "calendar-window.limit",
  "calendar-window.per",
  "concurrency.limit",
  "concurrency.ttl",
  "burst.rate",
  "burst.upTo",
  "burst.for",
];

/** The simulator takes the periods from the library's calendar. The clients count a calendar window as a bucket. */
const CALENDAR_OPTIONS = [
  "calendar-window.startsOn",
  "calendar-window.startsAt",
  "calendar-window.timeZone",
  "calendar-window.keepPrevious",
];

interface Place {
  readonly name: string;
  /** Its files are found by their folder and their content, so that they can be renamed. */
  readonly path: RegExp;
  readonly content: RegExp;
  /** The options that its code handles, and those that it leaves out on purpose. */
  readonly handles: readonly string[];
  readonly ignores: readonly string[];
}

const PLACES: readonly Place[] = [
  {
    name: "the catalog that the service sends to clients",
    path: /^packages\/server\/src\/.*catalog.*\.ts$/,
    content: /\bwrittenLimits\(/,
    handles: ["fixed-window.start"],
    ignores: CALENDAR_OPTIONS,
  },
  {
    name: "the simulator's independent count",
    path: /^packages\/simulator\/src\/checks\//,
    content: /"sliding-log"/,
    handles: ["fixed-window.start"],
    ignores: CALENDAR_OPTIONS,
  },
  {
    name: "the fallback of the Python client",
    path: /^clients\/python\/src\/.*\.py$/,
    content: /"fixed-window"|"first-request"/,
    handles: ["fixed-window.start"],
    ignores: CALENDAR_OPTIONS,
  },
  {
    name: "the fallback of the Go client",
    path: /^clients\/go\/.*(?<!_test)\.go$/,
    content: /"fixed-window"|"first-request"/,
    handles: ["fixed-window.start"],
    ignores: CALENDAR_OPTIONS,
  },
];

const allOptions = Object.entries(ALGORITHMS).flatMap(([algorithm, { options }]) =>
  Object.keys(options)
    .filter((option) => !COMMON_OPTIONS.includes(option))
    .map((option) => `${algorithm}.${option}`),
);
const repositoryFiles = allFiles();

describe.each(PLACES)("$name", ({ path, content, handles, ignores }) => {
  const files = repositoryFiles.filter((file) => path.test(file) && content.test(read(file)));
  const known = [...COMPILED_OPTIONS, ...handles, ...ignores];

  test("accounts for every option of every algorithm", () => {
    const unknown = allOptions.filter((option) => !known.includes(option));
    const remedy = `handle ${unknown.join(" and ")} in ${files.join(" and ")}, and update the tables of this test`;
    assert.deepEqual(unknown, [], remedy);
  });

  test("lists no option that has been removed", () => {
    const removed = known.filter((option) => !allOptions.includes(option));
    assert.deepEqual(removed, []);
  });

  test("has code for each option that it claims to handle", () => {
    assert.notEqual(files.length, 0, `no file in ${path} contains ${content}`);

    const code = files.map(read).join("\n");
    for (const option of handles) {
      const [, field] = option.split(".");
      // Go capitalises its fields.
      const isMentioned = new RegExp(`\\b${field}\\b`, "i").test(code);
      assert.ok(isMentioned, `${files.join(" and ")} lacks ${option}`);
    }
  });
});
