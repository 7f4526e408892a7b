// Sends the calls that a caller of the soak makes to one node between two pauses. Units that they take from an audited
// key, or give back, are booked in a round. The auditor starts new rounds, and compares the bookings of a finished one
// with the counts of the nodes.

import { isCounted, type Source } from "tidegate";
import { systemTimer } from "../../../packages/tidegate/src/runtime/system.ts";
import type { Request } from "../combinations/draw-history.ts";
import type { Frontend } from "../combinations/world.ts";
import { monotonicMs } from "../faults/orders.ts";
import type { Booking } from "./accounts.ts";
import type { Member, Nodes } from "./nodes.ts";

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

/** What all visits report to. */
interface Log {
  /** The number of calls, by frontend. */
  readonly calls: Map<string, number>;
  /** Answers that no fault explains. */
  readonly problems: string[];
}

export class Visit {
  readonly member: Member;
  readonly round: Round;
  /** Goes into the bookings, if the caller has asked the node for it. */
  knowsUntilMs: number | undefined;
  readonly #nodes: Nodes;
  readonly #log: Log;

  constructor(options: { nodes: Nodes; member: Member; round: Round; log: Log }) {
    this.member = options.member;
    this.round = options.round;
    this.#nodes = options.nodes;
    this.#log = options.log;
  }

  /** Sends a call that takes units, and books them. Returns the answer if they were allowed. */
  async take<Result extends Verdict>(
    frontend: Frontend,
    requests: readonly Request[],
    call: () => Promise<Result>,
  ): Promise<Result | undefined> {
    const { answer, times } = await this.send(frontend, call);
    const outcome = outcomeOf(answer);
    for (const request of requests) {
      this.book(request, { units: Number(request.cost), ...times, outcome });
    }

    const hasRoom = requests[0]!.key !== this.round.smallKey;
    if (outcome === "denied" && hasRoom) {
      this.#log.problems.push(`${frontend.name} denied a key with room: ${JSON.stringify(answer)}`);
    }
    return outcome === "done" ? answer : undefined;
  }

  /** Sends a call and times it. If it fails, there is no answer; a failure that no fault explains is a problem. */
  async send<Result>(frontend: Frontend, call: () => Promise<Result>) {
    const { round, member } = this;
    const { calls, problems } = this.#log;
    calls.set(frontend.name, (calls.get(frontend.name) ?? 0) + 1);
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
      if (!isExplained)
        problems.push(`${frontend.name} of node ${member.position} failed: ${text}`);
      return undefined;
    });

    cancel();
    member.inFlight.delete(reject);
    const endedMs = monotonicMs();
    if (!member.isEnding) round.slowestMs = Math.max(round.slowestMs, endedMs - sentMs);
    return { answer, times: { sentMs, endedMs } };
  }

  /** Records the units that a call has taken, or given back if they are negative. */
  book(
    { policy, key }: Request,
    call: Pick<Booking, "units" | "sentMs" | "endedMs" | "outcome">,
  ): void {
    const { bookings, allowedMs } = this.round;
    const { position } = this.member;
    if (call.outcome === "done") allowedMs.set(`${policy} ${position}`, call.sentMs);

    const name = `${policy} ${key}`;
    if (!bookings.has(name)) bookings.set(name, []);
    bookings.get(name)!.push({ ...call, position, knowsUntilMs: this.knowsUntilMs });
  }
}

function outcomeOf(answer: Verdict | undefined): Booking["outcome"] {
  if (!answer) return "unknown";

  const { allowed, source } = answer;
  // The frontends for proxies do not say who decided. Their denial may come from the failure policy, after Redis has
  // counted the call.
  if (!source) return allowed ? "done" : "unknown";
  if (!isCounted({ source })) return "unknown";
  return allowed ? "done" : "denied";
}
