// The terms of a key's current periods: the plan, and the name and size of each limit. A period usually closes long
// after its last check, when the key may have another plan. So each check leaves its terms in the key's choice.
// If they shrink, drafts.ts keeps the larger ones.
//
// "pro/month:1500:500/day:100" is the plan "pro" with two limits that keep their periods. The first has a size of
// 1,500, of which 500 are granted. Lua twin: windows.lua.

import type { CompiledLimit } from "../../dispatch.ts";
import { keepsPeriods } from "./retention.ts";

/** The terms of one limit. */
export interface Terms {
  /** The limit's name in decisions. If the terms are unknown, its id. */
  readonly name: string;
  /** "" if there is none. */
  readonly plan: string;
  /** The size of the limit with its grants, or UNKNOWN_SIZE. */
  readonly size: number;
  readonly granted: number;
}

/** Marks terms that no check has stored, as those of a count from Tidegate 0.2. The plan is then unknown too. */
export const UNKNOWN_SIZE = -1;

export function unknownTerms(id: string): Terms {
  return { name: id, plan: "", size: UNKNOWN_SIZE, granted: 0 };
}

/** Returns "" if no limit keeps its periods. */
export function encodeTerms(
  plan: string | undefined,
  limits: readonly CompiledLimit[],
  names: readonly string[],
): string {
  const ofLimits = limits.flatMap((limit, index) => {
    if (!keepsPeriods(limit)) return [];
    return [names[index], limit.limit, ...(limit.granted ? [limit.granted] : [])].join(":");
  });
  return ofLimits.length === 0 ? "" : [plan ?? "", ...ofLimits].join("/");
}

/** Returns the terms of each limit that keeps its periods. */
export function decodeTerms(text: string): Terms[] {
  const [plan = "", ...ofLimits] = text.split("/");
  return ofLimits.map((ofLimit) => {
    const [name = "", size, granted = 0] = ofLimit.split(":");
    return { name, plan, size: Number(size), granted: Number(granted) };
  });
}
