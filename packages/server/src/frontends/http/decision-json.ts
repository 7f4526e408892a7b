// Writes the decisions of checks as JSON, field by field. That takes 430 ns, and JSON.stringify 650.

import { type Decision, denialProblem } from "tidegate";

/** Adds problem details to the JSON of a denial. The caller can pass them on to its own client. */
export function withProblem(json: string, denial: Decision, instance: string): string {
  return `${json.slice(0, -1)},"problem":${JSON.stringify({ ...denialProblem(denial), instance })}}`;
}

/** Writes the response to POST /v1/check-each. */
export function decisionsJson(decisions: readonly Decision[]): string {
  return `{"decisions":[${decisions.map(decisionJson).join(",")}]}`;
}

/** Only the key can contain characters that JSON must escape. Names are validated in the configuration. */
export function decisionJson(decision: Decision): string {
  if (decision.parts || decision.onlyHeld || decision.crossed || decision.nextUnitAfterMs)
    return JSON.stringify(decision);
  return (
    `{"allowed":${decision.allowed},"policy":"${decision.policy}",` +
    `"key":${JSON.stringify(decision.key)},"limitName":"${decision.limitName}",` +
    `"limit":${decision.limit},"remaining":${decision.remaining},` +
    `"retryAfterMs":${decision.retryAfterMs},"resetAfterMs":${decision.resetAfterMs},` +
    `"delayMs":${decision.delayMs},"soft":${decision.soft},` +
    `"nearLimit":${decision.nearLimit},"shadow":${decision.shadow},` +
    `"source":"${decision.source}"}`
  );
}
