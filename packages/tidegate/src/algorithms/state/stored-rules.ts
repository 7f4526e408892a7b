// Encodes the limits under which a key's state was written. A store keeps this string with the state, and converts the
// state if the policy's string is another. Lua twin: lua/rules.lua.
//
// Example: "fw,60000000;burst=tb,100000,1,50" stands for two limits. Each has a rule, which names its algorithm and the
// format of its numbers. The bucket also has the id "burst". The fixed window has the id "/1m", which its rule implies.

import { formatPeriod } from "../../options/duration.ts";
import type { CompiledLimit } from "../dispatch.ts";

/** Returns the string for all limits of a state. "~" marks a limit that a request has brought as a rule of its own. */
export function encodeRules(limits: readonly CompiledLimit[]): string {
  return limits
    .map((limit) => (limit.isOwnRule ? `~${countIdOf(limit)}` : countIdOf(limit)))
    .join(";");
}

/** Returns the string for one limit, such as "burst=tb,100000,1,50". An implied id is left out, to save its bytes. */
export function countIdOf(limit: CompiledLimit): string {
  const id = storedIdOf(limit);
  return id === impliedIdOf(limit) ? limit.rule : `${id}=${limit.rule}`;
}

/** Returns the id of a limit without its unit: "/month" for "tokens/month". The unit is in the name of the state. */
export function storedIdOf({ id }: CompiledLimit): string {
  const slash = id.indexOf("/");
  return slash === -1 ? id : id.slice(slash);
}

/** Returns the id that a rule stands for if none is stored with it: the usual id of such a limit without a name. */
export function impliedIdOf(limit: CompiledLimit): string {
  switch (limit.algorithm) {
    case "concurrency":
      return "/concurrency";
    // The rule of a bucket lacks the period in which its rate was written. Most rates are per second.
    case "token-bucket":
    case "leaky-bucket":
      return "/1s";
    case "calendar-window": {
      const hasFixedLength = limit.period !== "month" && limit.period !== "year";
      return `/${hasFixedLength ? formatPeriod(limit.windowUs) : limit.period}`;
    }
    default:
      return `/${formatPeriod(limit.windowUs)}`;
  }
}
