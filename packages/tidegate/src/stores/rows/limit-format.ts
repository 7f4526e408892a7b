// Limits as a short string, such as "token-bucket tb,100000,1,100 100". A stored state names its limits by this string,
// so that it can be converted even if no policy has these limits any more.

import { type AlgorithmName, definitionOf } from "../../algorithms/algorithms.ts";
import type { CompiledLimit } from "../../algorithms/dispatch.ts";
import { widthOf } from "../../algorithms/state/state.ts";
import { impliedIdOf, storedIdOf } from "../../algorithms/state/stored-rules.ts";
import { memoize } from "../../platform/memoize.ts";
import type { Policy } from "../../policy/policy.ts";

export const writeLimits = memoize((limits: readonly CompiledLimit[]): string => {
  return limits.map((limit) => encodeWords(limit).join(" ").trimEnd()).join(";");
});

/** The limits have no `unit`: it is part of the name of their counts. */
export function readLimits(text: string): CompiledLimit[] {
  return text.split(";").map((limitText) => parseWords(limitText.split(" ")));
}

/** Returns the part of a policy that tables and records use. Decisions always use the policy of the request. */
export function storedPolicy(name: string, limits: readonly CompiledLimit[]): Policy {
  return { name, limits, width: widthOf(limits) } as Policy;
}

/** Returns the rule, and the properties that it leaves out. */
function encodeWords(limit: CompiledLimit): unknown[] {
  const id = storedIdOf(limit);
  return [
    limit.algorithm,
    limit.rule,
    limit.limit,
    (limit.isOwnRule ? "~" : "") + (id === impliedIdOf(limit) ? "" : id),
    limit.soft ? "soft" : "",
    ...(definitionOf(limit.algorithm).encode?.(limit) ?? []),
  ];
}

function parseWords([algorithm, rule = "", max, markedId, softness, ...encoded]: string[]) {
  const definition = definitionOf(algorithm as AlgorithmName);
  if (!definition)
    throw new Error(`the algorithm "${algorithm}" needs a newer version of Tidegate`);
  const isOwnRule = markedId?.startsWith("~");
  const id = markedId?.replace("~", "");
  const name = id && !id.includes("/") ? id : undefined;
  const common = { limit: Number(max), name, unit: undefined, soft: softness === "soft" };
  const limit = definition.decode(common, rule, encoded) as CompiledLimit;
  return Object.freeze({ ...limit, id: id || impliedIdOf(limit), ...(isOwnRule && { isOwnRule }) });
}
