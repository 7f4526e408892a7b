// Converts the response of the service into the output and exit code of `tidegate check`.

import type { Decision, Permit, Reservation, Settlement } from "tidegate";
import { MAX_UNITS } from "tidegate/validation";
import { sayDuration, sayNumber } from "../../base/words.ts";
import { EXIT } from "../context.ts";
import type { Paint } from "../paint.ts";
import type { Question } from "./check-question.ts";

/** A decision as the service sends it. The optional fields depend on the request. */
type Answer = Decision & Partial<Reservation & Permit & Settlement>;

/** Output and exit code of the command. */
export interface Said {
  readonly text: string;
  readonly code: number;
}

/** Describes the body of a response. Returns undefined if the body does not fit the request. */
export function sayBody(question: Question, body: unknown, paint: Paint): Said | undefined {
  if (typeof body !== "object" || body === null) return undefined;
  const { kind } = question;
  if (kind === "release" || kind === "extend") {
    const word = `${kind}${kind === "release" ? "d" : "ed"}`;
    const done = (body as Record<string, unknown>)[word];
    if (typeof done !== "boolean") return undefined;
    const id = String(question.fields.id);
    return done
      ? { text: `${paint("green", word)} ${id}`, code: EXIT.ok }
      : {
          text: `${paint("red", `not ${word}`)}: ${id} is no longer held`,
          code: EXIT.failed,
        };
  }
  if (!isDecision(body)) return undefined;
  if (kind !== "settle") {
    const { text, code } = sayDecision(question, body, paint);
    return { text: [text, ...sayLimits(body)].join("\n"), code };
  }
  if (typeof body.settled !== "boolean") return undefined;
  if (body.settled) return { text: sayAllowed("settled", body, kind, paint), code: EXIT.ok };
  const why = "the reservation does not exist or has expired; its estimate stays charged";
  return { text: `${paint("red", "not settled")}, ${why}`, code: EXIT.failed };
}

function isDecision(body: object): body is Answer {
  const { allowed, limit, remaining, resetAfterMs } = body as Record<string, unknown>;
  return typeof allowed === "boolean" && [limit, remaining, resetAfterMs].every(Number.isFinite);
}

function sayDecision({ kind, fields }: Question, answer: Answer, paint: Paint): Said {
  const would = kind === "peek" ? "would be " : "";
  if (answer.allowed) {
    const verb = kind === "refund" ? "refunded" : `${would}${sayTaken(answer)}`;
    return { text: sayAllowed(verb, answer, kind, paint), code: EXIT.ok };
  }
  const denied = paint("red", `${would}denied`);
  const { cost = 1 } = fields as { cost?: number };
  return { text: sayDenied(denied, answer, cost, kind), code: EXIT.failed };
}

function sayTaken({ id, cost = 1, ttlMs, leaseMs }: Answer): string {
  if (id === undefined) return "allowed";
  const units = sayNumber(cost);
  return leaseMs === undefined
    ? `reserved ${units} as ${id}, to be settled within ${sayDuration(ttlMs ?? 0)}`
    : `acquired ${units} as ${id}, held for ${sayDuration(leaseMs)}`;
}

function sayAllowed(verb: string, answer: Answer, kind: Question["kind"], paint: Paint): string {
  const { delayMs = 0, soft, nearLimit, shadow } = answer;
  if (answer.source === "fail-open") {
    const why = paint("yellow", "not counted, because the store does not answer");
    return `${paint("green", verb)}, ${why} (${sayWhose(answer, kind)})`;
  }
  const parts = [
    `${paint("green", verb)}${delayMs > 0 ? ` after a wait of ${sayDuration(delayMs)}` : ""}`,
    ...(soft ? [paint("yellow", "above a soft limit")] : []),
    ...(shadow ? [paint("yellow", "only because the policy is in shadow mode")] : []),
    ...(answer.source === "fallback" ? [paint("yellow", FALLBACK)] : []),
    ...(answer.source === "lease" ? [LEASE] : []),
    ...(isUnlimited(answer) ? ["no limit"] : [sayLeft(answer)]),
    ...(nearLimit && !shadow ? [paint("yellow", "near the limit")] : []),
  ];
  return `${parts.join(", ")}${sayReset(answer)} (${sayWhose(answer, kind)})`;
}

function sayDenied(denied: string, answer: Answer, cost: number, kind: Question["kind"]): string {
  const { retryAfterMs, resetAfterMs, limit } = answer;
  const of = sayWhose(answer, kind);
  if (isBlocked(answer)) {
    const endMs = retryAfterMs ?? resetAfterMs;
    const end = endMs === 0 ? "" : ` for ${sayDuration(endMs)}`;
    const above = `; after that, ${sayNumber(cost)} is above its limits`;
    return `${denied}, the key is blocked${end}${retryAfterMs === null && endMs > 0 ? above : ""} (${of})`;
  }
  if (retryAfterMs === null) {
    const above = `${sayNumber(cost)} is above the limit of ${sayNumber(limit)}`;
    return `${denied}, and no wait helps: ${above} (${of})`;
  }
  const retry = `retry in ${sayDuration(retryAfterMs)}`;
  if (answer.source === "overload")
    return `${denied}, because the service is overloaded, ${retry} (${of})`;
  if (answer.source === "fail-closed") {
    return `${denied}, because the store does not answer, ${retry} (${of})`;
  }
  const by = answer.source === "fallback" ? FALLBACK : answer.source === "lease" ? LEASE : "";
  return `${denied}, ${by === "" ? "" : `${by}, `}${retry} (${of}: ${sayLeft(answer)})`;
}

/** Describes each limit on a line of its own, if there are several. */
function sayLimits({ limits = [] }: Answer): string[] {
  if (limits.length < 2) return [];
  return limits.map((one) => `  ${one.name}: ${sayLeft(one)}${sayReset(one)}`);
}

function sayReset({ resetAfterMs }: Pick<Answer, "resetAfterMs">): string {
  return resetAfterMs > 0 ? `, full again in ${sayDuration(resetAfterMs)}` : "";
}

const LEASE = "by this node's lease";
const FALLBACK = "by this node's share, because the store does not answer";

function sayLeft({ remaining, limit }: Pick<Answer, "remaining" | "limit">): string {
  return `${sayNumber(remaining)} of ${sayNumber(limit)} remaining`;
}

/** Returns policy and limit, and with `--every` also the key. */
function sayWhose(answer: Answer, kind: Question["kind"]): string {
  const { policy, key, limitName } = answer;
  const own = limitName === policy || isBlocked(answer) || isUnlimited(answer);
  const whose = kind === "every" ? `${policy} for ${key}` : policy;
  return own ? whose : `${whose}, ${limitName}`;
}

/** Returns whether the key is blocked. Only then is its limit 0. */
function isBlocked({ limit, limitName }: Answer): boolean {
  return limit === 0 && limitName === "blocked";
}

function isUnlimited({ limit, remaining, limitName }: Answer): boolean {
  return limitName === "unlimited" && limit === MAX_UNITS && remaining === limit;
}
