// The calls that the fallback has allowed under their caller's id, so that a retry counts only once. The service gets
// the units of an outage without their calls, so only this client can recognise such a retry.

import type { Decision } from "tidegate";
import { createSystemClock } from "tidegate/internal";
import { listIn, type RequestsBody } from "../request-bodies.ts";

const MAX_BYTES = 32 * 2 ** 20;
/** The memory of an answer for each of its requests, without their text. */
const REQUEST_BYTES = 700;
/** The text is in the answer's name and in its decision, and a character takes up to two bytes. */
const CHARACTER_BYTES = 4;

interface Call {
  readonly method: string;
  readonly body: RequestsBody;
}

interface OwnAnswer {
  /** Undefined if the service may have run the call. */
  readonly decision: Decision | undefined;
  readonly endsAtUs: number;
  readonly bytes: number;
}

/** If it is full, the oldest answers go first. */
export class OwnAnswers {
  readonly #clock = createSystemClock();
  readonly #byCall = new Map<string, OwnAnswer>();
  #bytes = 0;

  /** Returns the decision of an earlier call with the same id and requests, if the client has owed its units. */
  find(call: Call): Decision | undefined {
    return this.#lookUp(call)?.decision;
  }

  /** Whether an earlier attempt was owed, or may have been charged. The call must then not be owed again. */
  has(call: Call): boolean {
    return this.#lookUp(call) !== undefined;
  }

  /**
   * It ignores a call without an id.
   * @param decision that of the fallback if the client owes its units; undefined if the service's answer is lost.
   */
  add(call: Call, decision: Decision | undefined, ttlMs: number): void {
    const name = nameOf(call);
    if (name === undefined) return;

    const nowUs = this.#clock.steady();
    const bytes = REQUEST_BYTES * listIn(call.body).length + CHARACTER_BYTES * name.length;
    this.#remove(name);
    this.#byCall.set(name, { decision, endsAtUs: nowUs + 1_000 * ttlMs, bytes });
    this.#bytes += bytes;

    for (const [oldest, { endsAtUs }] of this.#byCall) {
      if (this.#bytes <= MAX_BYTES && nowUs < endsAtUs) break;
      this.#remove(oldest);
    }
  }

  #lookUp(call: Call): OwnAnswer | undefined {
    const name = this.#byCall.size > 0 ? nameOf(call) : undefined;
    const answer = name === undefined ? undefined : this.#byCall.get(name);
    return answer && this.#clock.steady() < answer.endsAtUs ? answer : undefined;
  }

  #remove(name: string): void {
    this.#bytes -= this.#byCall.get(name)?.bytes ?? 0;
    this.#byCall.delete(name);
  }
}

/** Returns undefined for a call without an id. */
function nameOf({ method, body }: Call): string | undefined {
  const id = "id" in body ? body.id : undefined;
  if (id === undefined) return undefined;

  const requests = listIn(body).map(({ policy, key, cost = 1, plan, limits, billingDay }) => {
    return [policy, key, cost, plan, limits, billingDay];
  });
  return JSON.stringify([method, id, requests]);
}
