// Reads the limits of a policy or of an override. The factories of the library check the values, so that a file accepts
// the same ones as the code.

import {
  burst,
  calendarWindow,
  concurrency,
  fixedWindow,
  type Limit,
  leakyBucket,
  slidingLog,
  slidingWindow,
  tokenBucket,
} from "tidegate";
import { joinWords, OptionReader } from "tidegate/validation";
import { oneOf } from "./validators.ts";
import type { Field, YamlFile } from "./yaml-file.ts";

const MAX_LIMITS = 8;

/** Examples for error messages. */
export const LIMIT_EXAMPLE = "{ algorithm: token-bucket, capacity: 100, refill: 10/s }";
export const LIMITS_EXPECTED = `a list of 1 to ${MAX_LIMITS} limits such as [${LIMIT_EXAMPLE}]`;

/** Valid limits, for checks of other options. */
export const SOME_LIMITS = [fixedWindow({ limit: 1, window: "1s" })];

const WINDOW = ["limit", "window", "soft", "name"];

/** The factory of each algorithm, and its options. A burst creates two limits. */
const ALGORITHMS: Readonly<
  Record<string, readonly [(options: never) => Limit | Limit[], readonly string[]]>
> = {
  "token-bucket": [tokenBucket, ["capacity", "refill", "soft", "name"]],
  "fixed-window": [fixedWindow, WINDOW],
  "sliding-window": [slidingWindow, WINDOW],
  "sliding-log": [slidingLog, WINDOW],
  "leaky-bucket": [leakyBucket, ["rate", "queue", "name"]],
  "calendar-window": [calendarWindow, ["limit", "per", "startsOn", "timeZone", "soft", "name"]],
  concurrency: [concurrency, ["limit", "ttl", "name"]],
  burst: [burst, ["rate", "upTo", "for", "name"]],
};
const NAMES = Object.keys(ALGORITHMS);
const ALL_KEYS = [...new Set(Object.values(ALGORITHMS).flatMap(([, keys]) => keys))];

/** Values that replace invalid ones, so that the factory checks the other options, too. */
const VALID: Readonly<Record<string, unknown>> = {
  ...{ capacity: 1, limit: 1, queue: 0, per: "day", window: "1s", ttl: "1s", for: "1s" },
  ...{ refill: "1/s", rate: "1/36500d", upTo: "1000000/s" },
};

/** Reads a list of limits. Reports all problems, and returns undefined if there are any. */
export function readLimits(file: YamlFile, field: Field): readonly Limit[] | undefined {
  const items = file.readList(field, LIMITS_EXPECTED);
  if (items === undefined) return undefined;
  const refuse = (count: number, remark = "") => {
    file.report(field, `${field.path} must be ${LIMITS_EXPECTED}, got ${count} of them${remark}`);
    return undefined;
  };
  if (items.length < 1 || items.length > MAX_LIMITS) return refuse(items.length);
  const read = items.map((item) => readLimit(file, item));
  const limits = read.flatMap((made) => made ?? []);
  if (limits.length > MAX_LIMITS) return refuse(limits.length, ", because a burst counts as two");
  return read.includes(undefined) ? undefined : limits;
}

function readLimit(file: YamlFile, field: Field): readonly Limit[] | undefined {
  const before = file.problems.length;
  const fields = file.readMap(field, undefined, LIMIT_EXAMPLE);
  if (fields === undefined) return undefined;
  const named = fields.get("algorithm");
  if (named === undefined) {
    file.report(field, `${field.path}.algorithm is missing: write ${joinWords(NAMES)}`);
  }
  const algorithm = ALGORITHMS[(named && file.readValue(named, oneOf(NAMES))) ?? ""];
  const [create, keys] = algorithm ?? [undefined, ALL_KEYS];
  const known = ["algorithm", ...keys];
  for (const [name, inner] of fields) {
    if (!known.includes(name)) file.reportUnknown(inner, known);
  }
  if (create === undefined) return undefined;
  const options = keys.map((name) => {
    const inner = fields.get(name);
    const read = inner && (name === "name" ? file.readText(inner) : file.readOption(inner));
    return [name, inner && (read ?? VALID[name])] as const;
  });
  const reader = new OptionReader();
  const limits = reader.create(
    (given) => [create(given as never)].flat(),
    Object.fromEntries(options.filter(([name]) => fields.has(name) || name in VALID)),
    { inner: "", outer: `${field.path}.` },
    VALID,
  );
  file.reportAll(reader.problems);
  return file.problems.length > before ? undefined : limits;
}
