// Converts the response of the service into the output and exit code of `tidegate check`.

import type { Cost, Decision } from "tidegate";
import { MAX_UNITS } from "tidegate/validation";
import { sayCost, sayDuration, sayNumber } from "../../base/words.ts";
import { EXIT } from "../context.ts";
import type { Paint } from "../paint.ts";

/** The options of the command that affect its output. */
interface CheckFlags {
  readonly cost: Cost | undefined;
  readonly peek: boolean | undefined;
}

/** Output and exit code of the command. */
export interface Said {
  readonly text: string;
  readonly code: number;
}

/** Describes the body of a response. Returns undefined if the body does not fit the request. */
export function sayBody(asked: CheckFlags, body: unknown, paint: Paint): Said | undefined {
  if (typeof body !== "object" || body === null || !isDecision(body)) return undefined;
  const { text, code } = sayDecision(asked, body, paint);
  return { text: [text, ...sayLimits(body)].join("\n"), code };
}

function isDecision(body: object): body is Decision {
  const { allowed, limit, remaining, resetAfterMs } = body as Record<string, unknown>;
  return typeof allowed === "boolean" && [limit, remaining, resetAfterMs].every(Number.isFinite);
}

function sayDecision({ cost = 1, peek }: CheckFlags, decision: Decision, paint: Paint): Said {
  const would = peek ? "would be " : "";
  if (decision.allowed) {
    return { text: sayAllowed(`${would}allowed`, decision, paint), code: EXIT.ok };
  }
  const denied = paint("red", `${would}denied`);
  return { text: sayDenied(denied, decision, cost), code: EXIT.failed };
}

function sayAllowed(verb: string, decision: Decision, paint: Paint): string {
  const { delayMs = 0, soft, nearLimit, shadow } = decision;
  if (decision.source === "fail-open") {
    const why = paint("yellow", "not counted, because the store does not answer");
    return `${paint("green", verb)}, ${why} (${sayWhose(decision)})`;
  }
  const parts = [
    `${paint("green", verb)}${delayMs > 0 ? ` after a wait of ${sayDuration(delayMs)}` : ""}`,
    ...(soft ? [paint("yellow", "above a soft limit")] : []),
    ...(shadow ? [paint("yellow", "only because the policy is in shadow mode")] : []),
    ...(decision.source === "fallback" ? [paint("yellow", FALLBACK)] : []),
    ...(decision.source === "lease" ? [LEASE] : []),
    ...(isUnlimited(decision) ? ["no limit"] : [sayLeft(decision)]),
    ...(nearLimit && !shadow ? [paint("yellow", "near the limit")] : []),
  ];
  return `${parts.join(", ")}${sayReset(decision)} (${sayWhose(decision)})`;
}

function sayDenied(denied: string, decision: Decision, cost: Cost): string {
  const { retryAfterMs, resetAfterMs, limit } = decision;
  const of = sayWhose(decision);
  if (isBlocked(decision)) {
    const endMs = retryAfterMs ?? resetAfterMs;
    const end = endMs === 0 ? "" : ` for ${sayDuration(endMs)}`;
    const above = `; after that, ${sayCost(cost)} is above its limits`;
    return `${denied}, the key is blocked${end}${retryAfterMs === null && endMs > 0 ? above : ""} (${of})`;
  }
  if (retryAfterMs === null) {
    const above = `${sayCost(cost)} is above the limit of ${sayNumber(limit)}`;
    return `${denied}, and no wait helps: ${above} (${of})`;
  }
  const retry = `retry in ${sayDuration(retryAfterMs)}`;
  if (decision.source === "overload")
    return `${denied}, because the service is overloaded, ${retry} (${of})`;
  if (decision.source === "fail-closed") {
    return `${denied}, because the store does not answer, ${retry} (${of})`;
  }
  const by = decision.source === "fallback" ? FALLBACK : decision.source === "lease" ? LEASE : "";
  return `${denied}, ${by === "" ? "" : `${by}, `}${retry} (${of}: ${sayLeft(decision)})`;
}

/** Describes each limit on a line of its own, if there are several. */
function sayLimits({ limits = [] }: Decision): string[] {
  if (limits.length < 2) return [];
  return limits.map((one) => `  ${one.name}: ${sayLeft(one)}${sayReset(one)}`);
}

function sayReset({ resetAfterMs }: Pick<Decision, "resetAfterMs">): string {
  return resetAfterMs > 0 ? `, full again in ${sayDuration(resetAfterMs)}` : "";
}

const LEASE = "by this node's lease";
const FALLBACK = "by this node's share, because the store does not answer";

function sayLeft({ remaining, limit }: Pick<Decision, "remaining" | "limit">): string {
  return `${sayNumber(remaining)} of ${sayNumber(limit)} remaining`;
}

/** Returns the policy, and the limit if it has a name of its own. */
function sayWhose(decision: Decision): string {
  const { policy, limitName } = decision;
  const own = limitName === policy || isBlocked(decision) || isUnlimited(decision);
  return own ? policy : `${policy}, ${limitName}`;
}

/** Returns whether the key is blocked. Only then is its limit 0. */
function isBlocked({ limit, limitName }: Decision): boolean {
  return limit === 0 && limitName === "blocked";
}

function isUnlimited({ limit, remaining, limitName }: Decision): boolean {
  return limitName === "unlimited" && limit === MAX_UNITS && remaining === limit;
}
