// Writes decisions as JSON, field by field. This is faster than JSON.stringify, and keeps the order of the fields.

import {
  type Decision,
  denialProblem,
  type Permit,
  type Reservation,
  type Settlement,
} from "tidegate";

export function decisionJson(decision: Decision): string {
  return `{${fieldsOf(decision)}}`;
}

/** Adds problem details to the JSON of a denial. The caller can pass them on to its own client. */
export function withProblem(json: string, denial: Decision, instance: string): string {
  return `${json.slice(0, -1)},"problem":${JSON.stringify({ ...denialProblem(denial), instance })}}`;
}

/** Writes the response to GET /v1/status. Names of limits have no characters that JSON must escape. */
export function statusJson(decision: Required<Decision>): string {
  const limits = decision.limits.map(({ name, limit, remaining, resetAfterMs }) => {
    return `{"name":"${name}","limit":${limit},"remaining":${remaining},"resetAfterMs":${resetAfterMs}}`;
  });
  return `{${fieldsOf(decision)},"limits":[${limits.join(",")}]}`;
}

/** Writes the response to POST /v1/check-all. */
export function decisionsJson(decisions: readonly Decision[]): string {
  return `{"decisions":[${decisions.map(decisionJson).join(",")}]}`;
}

/** Writes the response to POST /v1/settle. */
export function settlementJson(settlement: Settlement): string {
  return `{${fieldsOf(settlement)},"settled":${settlement.settled}}`;
}

/** Adds the id, the cost and the time limit. A denied request has none of them, because nothing is held. */
export function holdJson(held: Permit | Reservation): string {
  if (!held.allowed) return decisionJson(held);
  return `{${fieldsOf(held)},"id":${JSON.stringify(held.id)},"cost":${held.cost},"ttlMs":${held.ttlMs}}`;
}

/** Only the key can contain characters that JSON must escape. Names are validated in the configuration. */
function fieldsOf(decision: Decision): string {
  return (
    `"allowed":${decision.allowed},"policy":"${decision.policy}",` +
    `"key":${JSON.stringify(decision.key)},"limitName":"${decision.limitName}",` +
    `"limit":${decision.limit},"remaining":${decision.remaining},` +
    `"retryAfterMs":${decision.retryAfterMs},"resetAfterMs":${decision.resetAfterMs},` +
    `"delayMs":${decision.delayMs},"soft":${decision.soft},` +
    `"nearLimit":${decision.nearLimit},"shadow":${decision.shadow},` +
    `"source":"${decision.source}"`
  );
}
