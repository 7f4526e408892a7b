// The traffic of the soak: a few callers send random calls through all frontends of all running nodes.
//
// In a visit, a caller picks a node and one kind of call, with its follow-ups such as a settlement. Units that it
// takes from an audited key, or gives back, are booked in the current round. The auditor starts new rounds, and
// compares the bookings of a finished one with the counts of the nodes.

import { randomUUID } from "node:crypto";
import { isCounted, type Source } from "tidegate";
import type { SeededRandom } from "tidegate-test-support/seeded-random";
import type { ReadinessAnswer } from "../../../packages/server/src/node/reports/status-resources.ts";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import type { Request } from "../combinations/draw-history.ts";
import type { Frontend } from "../combinations/world.ts";
import { monotonicMs } from "../faults/orders.ts";
import { pass } from "../faults/run-fault.ts";
import type { Booking } from "./accounts.ts";
import { AUDITED, type Member, type Nodes, POSITIONS } from "./nodes.ts";

const CALLERS = 4;
/** A caller's pause between two visits. */
const PAUSE_MS = 25;
const RESERVATION_TTL = "2000ms";
/** Far above every timeout, so that only a call that hangs takes this long. */
const HANG_MS = 30_000;
/** The errors of calls that need the store while it is unreachable. */
const STORE_ERRORS = /STORE_UNAVAILABLE|"status":503|^503 |store could not decide/;

/** The keys of one round, and the calls that they got. */
export class Round {
  /** Keys that never run out. Rounds alternate between two sets, so that one is at rest during its audit. */
  readonly sumKeys: readonly string[];
  /** A key with a small limit, which is new in each round and runs out. */
  readonly smallKey: string;
  /** By "policy key". */
  readonly bookings = new Map<string, Booking[]>();
  /** The duration of the slowest call, apart from those to a node that was ending. */
  slowestMs = 0;
  /** The callers that are in the middle of their calls. */
  busy = 0;
  /** The visits that have ended. */
  finished = 0;
  /** The time of the last request that was surely allowed, by "policy position". */
  readonly allowedMs = new Map<string, number>();
  /** The time of the last request that was allowed on credit, by position. */
  readonly creditMs = new Map<number, number>();

  constructor(number: number) {
    this.sumKeys = [0, 1, 2].map((index) => `sum:${number % 2}:${index}`);
    this.smallKey = `small:${number}`;
  }
}

type Verdict = { readonly allowed: boolean; readonly source?: Source | undefined };
/** The calls of one caller between two pauses. */
type Visit = { readonly round: Round; readonly member: Member } & Pick<Booking, "knowsUntilMs">;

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

function outcomeOf(answer: Verdict | undefined): Booking["outcome"] {
  if (!answer) return "unknown";
  // The answer to a proxy has no source. The audited policies deny if Redis fails, so such a denial may hide a call
  // that was counted. Only an allowed request is sure then.
  const isSure = answer.source ? isCounted({ source: answer.source }) : answer.allowed;
  if (!isSure) return "unknown";
  return answer.allowed ? "done" : "denied";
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
      round.busy += 1;
      await this.#random.pick(kinds).call(this, { round, member });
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

    const answer = await this.#take(visit, frontend, requests, check);
    if (!answer) return;

    if (id !== undefined) await this.#send(visit, frontend, check);
    else if (this.#oneIn(8)) await this.#refund(visit, requests[0]!);
  }

  async #refund(visit: Visit, request: Request): Promise<void> {
    // Envoy's answer does not show whether a refund has failed.
    const frontends = visit.member.frontends.filter(({ name }) => !/Envoy|THROTTLE/.test(name));
    const frontend = this.#random.pick(frontends.filter(({ refund }) => refund));
    const { answer, times } = await this.#send(visit, frontend, () => frontend.refund!(request));
    this.#book(visit, request, -Number(request.cost), times, answer ? "done" : "unknown");
  }

  /** A check of the key that runs out. */
  async #exhaust(visit: Visit): Promise<void> {
    const request = { ...this.#drawRequest(visit), key: visit.round.smallKey };
    const frontend = this.#drawFrontend(visit, "check", [request]);
    const knowsUntilMs = this.#nodes.store ? undefined : await readKnowsUntilMs(visit.member);
    await this.#take({ ...visit, knowsUntilMs }, frontend, [request], () =>
      frontend.check!(request, {}),
    );
  }

  /** One key gets far more requests than its bucket allows. The other stays far below it, and must not be denied. */
  async #useCredit(visit: Visit): Promise<void> {
    const { round, member } = visit;
    for (const key of [round.smallKey, this.#random.pick(round.sumKeys)]) {
      const request = { policy: "credit", key, cost: this.#random.between(1, 3) };
      const frontend = this.#drawFrontend(visit, "check", [request]);
      const sentMs = monotonicMs();
      const answer = await this.#take(visit, frontend, [request], () =>
        frontend.check!(request, {}),
      );
      if (answer?.source === "credit") round.creditMs.set(member.position, sentMs);
    }
  }

  /** A reservation, which is sometimes extended, and then settled with more or fewer units. */
  async #reserve(visit: Visit): Promise<void> {
    const request = this.#drawRequest(visit);
    const frontend = this.#drawFrontend(visit, "reserve", [request]);
    const reserve = () => frontend.reserve!(request, { ttl: RESERVATION_TTL });
    const reservation = await this.#take(visit, frontend, [request], reserve);
    if (!reservation) return;

    const held = { id: reservation.id, ttlMs: reservation.ttlMs, requests: [request] };
    if (this.#oneIn(4)) {
      await this.#send(visit, frontend, () => frontend.extend!(held));
    }

    const used = this.#random.below(6);
    const { answer, times } = await this.#send(visit, frontend, () => frontend.settle!(held, used));
    const outcome = answer?.settled ? "done" : "unknown";
    this.#book(visit, request, used - Number(request.cost), times, outcome);
  }

  async #peek(visit: Visit): Promise<void> {
    const { cost: _, ...request } = this.#drawRequest(visit);
    const call = this.#random.pick(["peek", "usage"] as const);
    const frontend = this.#drawFrontend(visit, call, [request]);
    await this.#send<unknown>(visit, frontend, () => frontend[call]!(request));
  }

  /** Keys that never return, and permits that are never released. */
  async #useFreshKeys(visit: Visit): Promise<void> {
    const requestOf = (policy: string) => ({ policy, key: randomUUID(), cost: 1 });
    const throttle = visit.member.frontends.find(({ name }) => name === "CL.THROTTLE");
    const kinds = ["permit", "visitors", "visitors"];
    if (this.#nodes.store && throttle) kinds.push("throttle");

    const kind = kinds[this.#random.below(kinds.length)];
    if (kind === "permit") {
      const request = requestOf("jobs");
      const frontend = this.#drawFrontend(visit, "reserve", [request]);
      await this.#send(visit, frontend, () => frontend.reserve!(request, { ttl: RESERVATION_TTL }));
    } else if (kind === "throttle" && throttle) {
      const limits = [{ algorithm: "token-bucket", capacity: 5, refill: "5/1s" }] as const;
      await this.#send(visit, throttle, () => throttle.check!({ ...requestOf("api"), limits }, {}));
    } else {
      const requests = Array.from({ length: 4 }, () => requestOf("visitors"));
      const frontend = this.#drawFrontend(visit, "check", requests);
      await this.#send(visit, frontend, () => frontend.check!(requests, {}));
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

  /** Sends a call that takes units, and books them. Returns the answer if they were allowed. */
  async #take<Result extends Verdict>(
    visit: Visit,
    frontend: Frontend,
    requests: readonly Request[],
    call: () => Promise<Result>,
  ): Promise<Result | undefined> {
    const { answer, times } = await this.#send(visit, frontend, call);
    const outcome = outcomeOf(answer);
    for (const request of requests) {
      this.#book(visit, request, Number(request.cost), times, outcome);
    }

    const hasRoom = requests[0]!.key !== visit.round.smallKey;
    if (outcome === "denied" && hasRoom) {
      this.problems.push(`${frontend.name} denied a key with room: ${JSON.stringify(answer)}`);
    }
    return outcome === "done" ? answer : undefined;
  }

  /** Sends a call and times it. If it fails, there is no answer; a failure that no fault explains is a problem. */
  async #send<Result>({ round, member }: Visit, frontend: Frontend, call: () => Promise<Result>) {
    this.calls.set(frontend.name, (this.calls.get(frontend.name) ?? 0) + 1);
    const sentMs = monotonicMs();

    // The call ends with its answer, when it hangs, or when its node ends and rejects all calls in flight.
    const { promise, resolve, reject } = Promise.withResolvers<Result>();
    const cancel = systemTimer.after(HANG_MS, () => reject(new Error("the call hangs")));
    member.inFlight.add(reject);
    const isStillRunning = this.#nodes.at(member.position) === member;
    if (isStillRunning) call().then(resolve, reject);
    else reject(new Error("the service has ended"));

    const answer = await promise.catch((error) => {
      const text = `${error.message} ${error.code}`;
      const isExplained = member.isEnding || (this.#nodes.store && STORE_ERRORS.test(text));
      if (!isExplained) {
        this.problems.push(`${frontend.name} of node ${member.position} failed: ${text}`);
      }
      return undefined;
    });

    cancel();
    member.inFlight.delete(reject);
    const endedMs = monotonicMs();
    if (!member.isEnding) round.slowestMs = Math.max(round.slowestMs, endedMs - sentMs);
    return { answer, times: { sentMs, endedMs } };
  }

  /** Records the units that a call has taken, or given back if they are negative. */
  #book(
    { round, member: { position }, knowsUntilMs }: Visit,
    { policy, key }: Request,
    units: number,
    times: Pick<Booking, "sentMs" | "endedMs">,
    outcome: Booking["outcome"],
  ): void {
    const name = `${policy} ${key}`;
    if (outcome === "done") round.allowedMs.set(`${policy} ${position}`, times.sentMs);
    if (!round.bookings.has(name)) round.bookings.set(name, []);
    round.bookings.get(name)!.push({ units, position, ...times, knowsUntilMs, outcome });
  }
}
