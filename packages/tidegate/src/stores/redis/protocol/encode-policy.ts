// Writes a policy in the form that lua/main.lua documents. Each number is a value of JSON, which Redis reads in C.
// To parse the rules in Lua would take longer than the check.

import { definitionOf } from "../../../algorithms/algorithms.ts";
import { hasEntries } from "../../../algorithms/dispatch.ts";
import { countIdOf } from "../../../algorithms/state/stored-rules.ts";
import type { Policy } from "../../../policy/policy.ts";

/** The boundaries of calendar windows are chosen for a whole hour, the hour before it and the hour after it. */
export const HOUR_US = 3_600_000_000;

export interface EncodedPolicy {
  /** The hour since the epoch for which it was written. */
  readonly hour: number;
  /** Its values, with commas between them. The first one is their number. */
  readonly json: string;
  /** What its logs and permits append to the Redis key of a policy key. */
  readonly suffixes: readonly string[];
  readonly hasCalendar: boolean;
}

export function writePolicy(policy: Policy, hour: number): EncodedPolicy {
  const { limits, blockUs } = policy;
  const values: unknown[] = [`${headerOf(policy)}|`];
  const suffixes: string[] = [];
  const span = { fromUs: (hour - 1) * HOUR_US, untilUs: (hour + 2) * HOUR_US };
  for (const limit of limits) {
    values.push(...definitionOf(limit.algorithm).toLua(limit, span));
    if (hasEntries(limit)) {
      suffixes.push(`:${countIdOf(limit)}`);
      values.push(suffixes.at(-1));
    }
    if (limit.soft) values.push("soft");
  }
  if (blockUs > 0) values.push("block", blockUs);
  if (policy.thresholds !== undefined) values.push("watch");
  return {
    hour,
    json: [1 + values.length, ...values].map(jsonOf).join(),
    suffixes,
    hasCalendar: limits.some(({ algorithm }) => algorithm === "calendar-window"),
  };
}

/** Writes 60000000 as 6e7: each digit costs Redis about 50 instructions. */
function jsonOf(value: unknown): string {
  return JSON.stringify(value).replace(/(?<=^\d+)0{4,}$/, (zeros) => `e${zeros.length}`);
}

/** Returns the rules of a policy, after its choice if it has one. The script reads no separator in the choice. */
function headerOf({ choice, rules }: Policy): string {
  if (choice === "") return rules;
  return `${escapeChoice(choice)}@${rules}`;
}

export function escapeChoice(choice: string): string {
  return choice.replace(/[^\w"{}[\]:./-]/g, percentOf);
}

function percentOf(character: string): string {
  return `%${character.charCodeAt(0).toString(16).padStart(2, "0")}`;
}
