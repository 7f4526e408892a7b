// How a stored state names its limits. Lua twin: lua/rules.lua.

import { formatPeriod } from "../../options/duration.ts";
import { type CompiledLimit, isBucket } from "../dispatch.ts";

/** Returns the id of a limit without its unit, which is in the name of the state. */
export function storedIdOf({ id }: CompiledLimit): string {
  return id.slice(Math.max(id.indexOf("/"), 0));
}

/** Returns the id that a rule stands for if none is stored with it. That saves most keys its bytes. */
export function impliedIdOf(limit: CompiledLimit): string {
  const { algorithm, windowUs } = limit;
  if (algorithm === "concurrency") return "/concurrency";
  if (isBucket(limit)) return "/1s";
  const period = algorithm === "calendar-window" && limit.period;
  return `/${period === "month" || period === "year" ? period : formatPeriod(windowUs)}`;
}

/** Returns the id of a limit's count, such as "burst=tb,100000,1,50". */
export function countIdOf(limit: CompiledLimit): string {
  const id = storedIdOf(limit);
  return id === impliedIdOf(limit) ? limit.rule : `${id}=${limit.rule}`;
}

/** Returns the format of a policy's states: the ids of its counts. "~" marks `isOwnRule`. */
export function encodeRules(limits: readonly CompiledLimit[]): string {
  return limits.map((limit) => `${limit.isOwnRule ? "~" : ""}${countIdOf(limit)}`).join(";");
}
