// Writes decisions as JSON, field by field. This is faster than JSON.stringify, and keeps the order of the fields.

import {
  type Decision,
  denialProblem,
  type KeyStatus,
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

/** Writes the response to GET /v1/status and POST /v1/peek. */
export function statusJson(status: KeyStatus): string {
  const { limits, plan, override, candidate } = status;
  const own = JSON.stringify({ limits, plan, override }).slice(1, -1);
  return `{${fieldsOf(status)},${own}${candidate ? `,"candidate":${statusJson(candidate)}` : ""}}`;
}

/** Writes the response to POST /v1/check-all. */
export function decisionsJson(decisions: readonly Decision[]): string {
  return `{"decisions":[${decisions.map(decisionJson).join(",")}]}`;
}

/** Writes the response to POST /v1/settle. */
export function settlementJson(settlement: Settlement): string {
  return `{${fieldsOf(settlement)},"settled":${settlement.settled},"pending":${settlement.pending}}`;
}

/** Writes the response to POST /v1/reserve. */
export function reservationJson(reservation: Reservation): string {
  const { id, requests, ttlMs, permitTtlMs } = reservation;
  return `{${fieldsOf(reservation)},${JSON.stringify({ id, requests, ttlMs, permitTtlMs }).slice(1)}`;
}

/** Only the key can contain characters that JSON must escape. Names are validated in the configuration. */
function fieldsOf(decision: Decision): string {
  const fields =
    `"allowed":${decision.allowed},"policy":"${decision.policy}",` +
    `"key":${JSON.stringify(decision.key)},"limitName":"${decision.limitName}",` +
    `"limit":${decision.limit},"remaining":${decision.remaining},` +
    `"retryAfterMs":${decision.retryAfterMs},"resetAfterMs":${decision.resetAfterMs},` +
    `"delayMs":${decision.delayMs},"soft":${decision.soft},` +
    `"nearLimit":${decision.nearLimit},"shadow":${decision.shadow},` +
    `"source":"${decision.source}"`;
  if (decision.parts === undefined) return fields;
  const parts = Array.from(decision.parts, (part) => (part ? decisionJson(part) : "null"));
  return `${fields},"parts":[${parts.join(",")}]`;
}
