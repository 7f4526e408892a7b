// The option --limit: its text, and the limit of a policy that it changes.

import type { Limit } from "tidegate";
import {
  ALGORITHMS,
  describeLimit,
  messageOf,
  optionError,
  readLimitId,
  validateLimit,
} from "tidegate/internal/options";

/** Reads "token-bucket capacity=100 refill=10/s". An empty value removes an option. */
export function parseLimit(text: string): Limit {
  const [algorithm = "", ...pairs] = text.trim().split(/[\s,]+(?=\w+=)/);
  if (pairs.length === 0) {
    throw optionError(
      "a limit",
      'an algorithm and its options, such as "token-bucket capacity=100 refill=10/s"',
      text,
    );
  }
  const options = pairs.map((pair) => {
    const [name, value = ""] = pair.split(/=(.*)/s);
    return [name, /^(0|[1-9]\d*|true|false)$/.test(value) ? JSON.parse(value) : value || undefined];
  });
  return { algorithm, ...Object.fromEntries(options) };
}

/** Changes the limit with the id of each given one. Its other options stay, if the algorithm has them. */
export function withLimits(written: readonly Limit[], given: readonly Limit[]): readonly Limit[] {
  if (written.length === 0) return given;
  const present = written.flatMap(validateLimit);
  const limits = [...present];
  for (const limit of given.flatMap((limit) =>
    limit.algorithm === "burst" ? validateLimit(limit) : limit,
  )) {
    const index = findLimit(present, limit);
    const old = present[index]!;
    if (limits[index] !== old) throw unmatched(present, `changes "${readLimitId(old)}" twice`);
    const options = ALGORITHMS[limit.algorithm]?.options ?? {};
    const kept = Object.entries(old).filter(([option]) => option in options);
    limits[index] = Object.assign({ algorithm: limit.algorithm }, Object.fromEntries(kept), limit, {
      name: old.name,
    });
  }
  return limits;
}

function findLimit(present: readonly Limit[], limit: Limit): number {
  const hasUnit = ({ unit }: Limit) => (limit.unit ?? unit) === unit;
  if (present.length === 1 && limit.name === undefined && hasUnit(present[0]!)) return 0;
  let id: string;
  try {
    id = String(limit.name ?? readLimitId(limit));
  } catch (error) {
    throw unmatched(present, `needs a name, or all required options (${messageOf(error)})`);
  }
  const index = present.findIndex((old) => readLimitId(old) === id && hasUnit(old));
  if (index >= 0) return index;
  const unit = limit.name && limit.unit ? ` with the unit ${limit.unit}` : "";
  throw unmatched(present, `"${id}"${unit} matches none of the policy's limits`);
}

function unmatched(present: readonly Limit[], problem: string): Error {
  const ids = present.map((limit) => `name=${readLimitId(limit)} (${describeLimit(limit)})`);
  return new Error(
    `--limit ${problem}; use ${ids.join(" or ")}, or pass all limits that the policy should have, with --only`,
  );
}
