// The traffic of the soak: a few callers send random calls through all frontends of all running nodes.
//
// In a visit, a caller picks a node and one kind of call, with its follow-ups such as a settlement. This file draws the
// calls, and visit.ts sends and books them.

import { randomUUID } from "node:crypto";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import type { ReadinessAnswer } from "../../../packages/server/src/node/reports/status-resources.ts";
import type { Request } from "../combinations/draw-history.ts";
import type { Frontend } from "../combinations/world.ts";
import { monotonicMs } from "../faults/orders.ts";
import { pass } from "../faults/run-fault.ts";
import { AUDITED, type Member, type Nodes, POSITIONS } from "./nodes.ts";
import { Round, Visit } from "./visit.ts";

export { Round };

const CALLERS = 4;
/** A caller's pause between two visits. */
const PAUSE_MS = 25;
const RESERVATION_TTL = "2000ms";
/** The frontends whose answer does not show whether a refund has failed. */
const BLIND_TO_REFUNDS = /Envoy|THROTTLE/;
/** The frontend whose requests bring their own limits. */
const THROTTLE_FRONTEND = "CL.THROTTLE";

/** 1.1 gossip intervals, which the bounds add to the lag that a node reports. */
const LAG_MARGIN_MS = 110;

/** Returns the time up to which a node has counted the units of all its peers; undefined if one is unreachable. */
async function readKnowsUntilMs({ process }: Member): Promise<number | undefined> {
  const askedMs = monotonicMs();
  const gossip = await fetch(`http://127.0.0.1:${process.httpPort}/readyz`)
    .then(async (response) => ((await response.json()) as ReadinessAnswer).gossip)
    .catch(() => undefined);
  if (gossip?.reachable !== POSITIONS.length) return undefined;
  return askedMs - gossip.lagMs - LAG_MARGIN_MS;
}

export class Traffic {
  round = new Round(0);
  /** The number of calls, by frontend. */
  readonly calls = new Map<string, number>();
  /** Answers that no fault explains. */
  readonly problems: string[] = [];
  readonly #nodes: Nodes;
  readonly #random: SeededRandom;
  readonly #callers: Promise<unknown>;
  #isStopped = false;

  constructor(nodes: Nodes, random: SeededRandom) {
    this.#nodes = nodes;
    this.#random = random;
    this.#callers = Promise.all(Array.from({ length: CALLERS }, () => this.#runCaller()));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#callers;
  }

  async #runCaller(): Promise<void> {
    // Checks are listed twice, so they are drawn twice as often.
    const kinds = [
      this.#check,
      this.#check,
      this.#exhaust,
      this.#reserve,
      this.#peek,
      this.#useFreshKeys,
    ];
    if (this.#nodes.store) kinds.push(this.#useCredit);

    while (!this.#isStopped) {
      const { round } = this;
      const member = this.#random.pick(this.#nodes.running);
      const visit = new Visit({ nodes: this.#nodes, member, round, log: this });
      round.busy += 1;
      await this.#random.pick(kinds).call(this, visit);
      round.busy -= 1;
      round.finished += 1;
      await pass(PAUSE_MS);
    }
  }

  /** A check or a list of two. Some are repeated with their id, and some are refunded. */
  async #check(visit: Visit): Promise<void> {
    const requests = [this.#drawRequest(visit)];
    const other = this.#drawRequest(visit);
    if (this.#oneIn(4) && other.key !== requests[0]!.key) requests.push(other);
    const id = this.#oneIn(8) ? randomUUID() : undefined;
    const frontend = this.#drawFrontend(visit, "check", requests, id);
    const check = () => frontend.check!(requests.length > 1 ? requests : requests[0]!, { id });

    const answer = await visit.take(frontend, requests, check);
    if (!answer) return;

    if (id !== undefined) await visit.send(frontend, check);
    else if (this.#oneIn(8)) await this.#refund(visit, requests[0]!);
  }

  async #refund(visit: Visit, request: Request): Promise<void> {
    const frontends = visit.member.frontends.filter(
      ({ name, refund }) => refund && !BLIND_TO_REFUNDS.test(name),
    );
    const frontend = this.#random.pick(frontends);
    const { answer, times } = await visit.send(frontend, () => frontend.refund!(request));
    visit.book(request, {
      units: -Number(request.cost),
      ...times,
      outcome: answer ? "done" : "unknown",
    });
  }

  /** A check of the key that runs out. */
  async #exhaust(visit: Visit): Promise<void> {
    const request = { ...this.#drawRequest(visit), key: visit.round.smallKey };
    const frontend = this.#drawFrontend(visit, "check", [request]);
    if (!this.#nodes.store) visit.knowsUntilMs = await readKnowsUntilMs(visit.member);
    await visit.take(frontend, [request], () => frontend.check!(request, {}));
  }

  /** One key gets far more requests than its bucket allows. The other stays far below it, and must not be denied. */
  async #useCredit(visit: Visit): Promise<void> {
    const { round, member } = visit;
    for (const key of [round.smallKey, this.#random.pick(round.sumKeys)]) {
      const request = { policy: "credit", key, cost: this.#random.between(1, 3) };
      const frontend = this.#drawFrontend(visit, "check", [request]);
      const sentMs = monotonicMs();
      const answer = await visit.take(frontend, [request], () => frontend.check!(request, {}));
      if (answer?.source === "credit") round.creditMs.set(member.position, sentMs);
    }
  }

  /** A reservation, which is sometimes extended, and then settled with more or fewer units. */
  async #reserve(visit: Visit): Promise<void> {
    const request = this.#drawRequest(visit);
    const frontend = this.#drawFrontend(visit, "reserve", [request]);
    const reserve = () => frontend.reserve!(request, { ttl: RESERVATION_TTL });
    const reservation = await visit.take(frontend, [request], reserve);
    if (!reservation) return;

    const held = { id: reservation.id, ttlMs: reservation.ttlMs, requests: [request] };
    if (this.#oneIn(4)) {
      await visit.send(frontend, () => frontend.extend!(held));
    }

    const used = this.#random.below(6);
    const { answer, times } = await visit.send(frontend, () => frontend.settle!(held, used));
    const outcome = answer?.settled ? "done" : "unknown";
    visit.book(request, { units: used - Number(request.cost), ...times, outcome });
  }

  async #peek(visit: Visit): Promise<void> {
    const { cost: _, ...request } = this.#drawRequest(visit);
    const call = this.#random.pick(["peek", "usage"] as const);
    const frontend = this.#drawFrontend(visit, call, [request]);
    await visit.send<unknown>(frontend, () => frontend[call]!(request));
  }

  /** Keys that never return, and permits that are never released. */
  async #useFreshKeys(visit: Visit): Promise<void> {
    const requestOf = (policy: string) => ({ policy, key: randomUUID(), cost: 1 });
    const throttle = visit.member.frontends.find(({ name }) => name === THROTTLE_FRONTEND);
    const kinds = ["permit", "visitors", "visitors"];
    if (this.#nodes.store && throttle) kinds.push("throttle");

    const kind = kinds[this.#random.below(kinds.length)];
    if (kind === "permit") {
      const request = requestOf("jobs");
      const frontend = this.#drawFrontend(visit, "reserve", [request]);
      await visit.send(frontend, () => frontend.reserve!(request, { ttl: RESERVATION_TTL }));
    } else if (kind === "throttle" && throttle) {
      const limits = [{ algorithm: "token-bucket", capacity: 5, refill: "5/1s" }] as const;
      await visit.send(throttle, () => throttle.check!({ ...requestOf("api"), limits }, {}));
    } else {
      const requests = Array.from({ length: 4 }, () => requestOf("visitors"));
      const frontend = this.#drawFrontend(visit, "check", requests);
      await visit.send(frontend, () => frontend.check!(requests, {}));
    }
  }

  /** Returns true in one of `count` draws, on average. */
  #oneIn(count: number): boolean {
    return this.#random.below(count) === 0;
  }

  /** Draws a request for an audited policy and a key that never runs out. */
  #drawRequest({ round }: Visit): Request {
    const random = this.#random;
    const policy = random.pick(AUDITED);
    const key = random.pick(round.sumKeys);
    return { policy, key, cost: random.between(1, 3) };
  }

  /** Draws one of the node's frontends that supports this call with these requests. */
  #drawFrontend(
    { member }: Visit,
    call: keyof Frontend,
    requests: Request[],
    id?: string,
  ): Frontend {
    const fits = (frontend: Frontend) => call in frontend && (frontend.can?.(requests, id) ?? true);
    return this.#random.pick(member.frontends.filter(fits));
  }
}
