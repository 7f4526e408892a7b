// Limits as a short string, such as "token-bucket tb,100000,1 100". A stored state names its limits by this string, so
// that it can be converted even if no policy has these limits any more.

import { DEFINITIONS } from "../../algorithms/algorithms.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { widthOf } from "../../algorithms/state.ts";
import { impliedIdOf, storedIdOf } from "../../algorithms/stored-rules.ts";
import { bucketOf } from "../../algorithms/token-bucket/arithmetic.ts";
import { memoize } from "../../policy/memoize.ts";
import type { Policy } from "../../policy/policy.ts";

export const writeLimits = memoize((limits: readonly CompiledLimit[]): string => {
  return limits.map((limit) => encodeWords(limit).join(" ").trimEnd()).join(";");
});

/** The limits have no `unit`: it is part of the name of their counts. */
export function readLimits(text: string): CompiledLimit[] {
  return text.split(";").map((limitText) => {
    const words = limitText.split(" ");
    const isOwnRule = words[3]?.startsWith("~");
    const id = words[3]?.replace("~", "");
    const limit = parseWords(words, id && !id.includes("/") ? id : undefined);
    return Object.freeze({
      ...limit,
      id: id || impliedIdOf(limit),
      ...(isOwnRule && { isOwnRule }),
    }) as CompiledLimit;
  });
}

/** Returns the part of a policy that tables and records use. Decisions always use the policy of the request. */
export function storedPolicy(name: string, limits: readonly CompiledLimit[]): Policy {
  const width = widthOf(limits);
  const fairShare = limits.find((limit) => limit.algorithm === "fair-share");
  return { name, limits, width, fairShare } as Policy;
}

/** Returns the rule, and the properties that it leaves out. */
function encodeWords(limit: CompiledLimit): unknown[] {
  const id = storedIdOf(limit);
  const words = [
    limit.algorithm,
    limit.rule,
    limit.limit,
    (limit.isOwnRule ? "~" : "") + (id === impliedIdOf(limit) ? "" : id),
    limit.soft ? "soft" : "",
  ];
  switch (limit.algorithm) {
    case "calendar-window":
      return [...words, limit.timeZone, limit.startsOn, limit.startsAt];
    case "concurrency":
      return [...words, limit.windowUs];
    case "fair-share": {
      const { units, periodUs } = limit.guaranteed;
      return [...words, limit.units, limit.periodUs, limit.weight, units, periodUs];
    }
    default:
      return words;
  }
}

function parseWords(
  [kind, rule = "", max, , softness, ...more]: string[],
  name: string | undefined,
) {
  const algorithm = kind as CompiledLimit["algorithm"];
  const limit = Number(max);
  const soft = softness === "soft";
  const [, first, second] = rule.split(",");
  const numbers = more.map(Number);
  const compile = (values: object) =>
    DEFINITIONS[algorithm].compile({ limit, name, soft, ...values } as never, {});
  switch (algorithm) {
    case "token-bucket":
    case "leaky-bucket": {
      const rate = { periodUs: Number(first), units: Number(second) };
      return { algorithm, ...bucketOf({ capacity: limit, ...rate, name, soft }), rule };
    }
    case "fixed-window":
    case "sliding-window":
    case "sliding-log":
      return compile({ window: Number(first), start: second ? "first-request" : "clock" });
    case "calendar-window": {
      const startsOn = numbers[1] || more[1] || undefined;
      const keepPrevious = rule.startsWith("6cp");
      return compile({ per: first, timeZone: more[0], startsOn, startsAt: more[2], keepPrevious });
    }
    case "concurrency":
      return compile({ ttl: numbers[0] });
    case "fair-share": {
      const rateAt = (at: number) => ({ units: numbers[at], periodUs: numbers[at + 1] });
      const refill = rateAt(0);
      const weight = numbers[2];
      const guaranteed = rateAt(3);
      return compile({ capacity: limit, refill, weight, guaranteed });
    }
    default:
      throw new Error(
        `the algorithm "${algorithm satisfies never}" needs a newer version of Tidegate`,
      );
  }
}
