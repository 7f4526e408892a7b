// How a stored state names its limits. Lua twin: lua/rules.lua.

import type { CompiledLimit } from "./dispatch.ts";
import { formatPeriod } from "./limit-id.ts";

/** Returns the id of a limit without its unit, which is in the name of the state. All fair shares have the same. */
export function storedIdOf({ id, algorithm }: CompiledLimit): string {
  return algorithm === "fair-share" ? "/fair-share" : id.slice(Math.max(id.indexOf("/"), 0));
}

/** Returns the id that a rule stands for if none is stored with it. That saves most keys its bytes. */
export function impliedIdOf(limit: Omit<CompiledLimit, "id">): string {
  const { algorithm, rule, windowUs } = limit;
  if (algorithm === "concurrency" || algorithm === "fair-share") return `/${algorithm}`;
  if ("unitsMax" in limit) return "/1s";
  return `/${/^6c.,(month|year)/.exec(rule)?.[1] ?? formatPeriod(windowUs)}`;
}

/** Returns the id of a limit's count, such as "burst=tb,100000,1". A limit has a count for each rule that it had. */
export function countIdOf(limit: CompiledLimit): string {
  const id = storedIdOf(limit);
  return id === impliedIdOf(limit) ? limit.rule : `${id}=${limit.rule}`;
}

/**
 * Returns the format of a policy's states: the ids of its counts. "~" marks `isOwnRule`. A window adds "#"
 * and its limit, which carryUnits() needs.
 */
export function encodeRules(limits: readonly CompiledLimit[]): string {
  const texts = limits.map((limit) => {
    const size = limit.algorithm.endsWith("-window") ? `#${limit.limit}` : "";
    return `${limit.isOwnRule ? "~" : ""}${countIdOf(limit)}${size}`;
  });
  return texts.join(";");
}
