// The life of one call to a language model: reserve its estimated cost, let the adapter send it, and settle the
// reservation with the actual cost.
//
// The limiter's schedule() holds a reservation only while its callback runs, but it is the adapter that makes the call.
// So our callback hands a Turn to the adapter, waits until the adapter ends it, and then settles.

import { scheduleSoon } from "../../calls/waiting/permit-wait.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { PolicyDescription, Reservation } from "../../limiter.ts";
import { withResolvers } from "../../platform/es2024.ts";
import type { Pauses, SentCall } from "../pauses/pauses.ts";
import type { ResponseHead } from "../pauses/quota-headers.ts";
import { type StreamWatcher, watchStream } from "../watch-stream.ts";
import type { CallCost } from "./call-cost.ts";
import { CallPricing } from "./call-pricing.ts";
import { type DeniedCall, toDeniedCall } from "./denied-call.ts";
import { findDenyingLimits, fitEstimate, scaleToLimit } from "./fit-estimate.ts";
import { type BudgetKey, type BudgetOptions, describeBudget } from "./options.ts";
import type { Failure } from "./provider-failure.ts";
import type { Reporter } from "./reporter.ts";
import type { UsageReport } from "./response-tally.ts";
import { type Ending, type ModelRequest, TokenMeter } from "./token-meter.ts";

/** The permission to send a call. The adapter reports the response through it, and must end it. */
export interface Turn {
  /** Pauses our account at the provider if the response asks for that. Call it before `end`. Never rejects. */
  pauseIfAsked(response: ResponseHead): Promise<unknown>;
  /** Records an event of the response. Never throws, even if `read` does. */
  record<Event>(event: Event, read: (event: Event) => UsageReport): void;
  /** Resolves when the cost is settled. Only the first call counts. Never rejects. */
  end(isComplete: boolean, failure?: Failure): Promise<void>;
  /** Returns a copy of a stream, and ends the turn when that stream ends. */
  endWithStream<Chunk>(
    source: ReadableStream<Chunk>,
    watcher: Required<Pick<StreamWatcher<Chunk>, "sizeOf" | "onChunk">>,
  ): ReadableStream<Chunk>;
}

/** The parts that all calls of one adapter share. */
export interface BudgetContext {
  readonly options: BudgetOptions;
  readonly pauses: Pauses;
  readonly readTimeoutMs: number;
  readonly reporter: Reporter;
}

interface PlannedCall {
  readonly request: ModelRequest;
  /** The budgets that pay for the call, including `account`. */
  readonly keys: readonly BudgetKey[];
  /** The key for our own quota at the provider, if there is one. */
  readonly account: BudgetKey | undefined;
  readonly maxWaitMs: number;
}

const RESERVATION_LOST =
  "The reservation for a model call was lost, so its actual cost was not charged.";

export class BudgetedCall {
  readonly #context: BudgetContext;
  readonly #plan: PlannedCall;
  readonly #meter: TokenMeter;
  readonly #pricing: CallPricing;

  /** Resolved inside the reservation, to hand the turn to the adapter. */
  readonly #opened = withResolvers<Turn | DeniedCall>();
  /** Resolved by the adapter. */
  readonly #ended = withResolvers<Ending>();
  /** Resolves when the call has been denied or settled. */
  #finished: Promise<Decision> | undefined;

  constructor(context: BudgetContext, plan: PlannedCall) {
    const { options, reporter } = context;
    this.#context = context;
    this.#plan = plan;
    this.#meter = new TokenMeter(plan.request, options);
    this.#pricing = new CallPricing(plan.request.call, this.#meter.estimate, options, reporter);
  }

  start(): DeniedCall | Promise<Turn | DeniedCall> {
    const rejection = this.#checkPrice();
    if (rejection !== undefined) return rejection;

    // An allowed call opens before it finishes. So if it finishes first, the limiter has denied it.
    this.#finished = this.#schedule(this.#pricing.estimatedCost);
    return Promise.race([this.#opened.promise, this.#finished.then(toDeniedCall)]);
  }

  async #schedule(estimate: CallCost): Promise<Decision> {
    const { limiter } = this.#context.options;
    const { keys, maxWaitMs, request } = this.#plan;

    const costs = fitEstimate(estimate, this.#describePolicies());
    const requests = keys.map((key, index) => ({ ...key, cost: costs[index]! }));
    const hold = (reservation: Reservation) => this.#holdUntilEnd(reservation, costs);
    const options = request.signal ? { signal: request.signal } : {};

    const decision = await (maxWaitMs > 0
      ? limiter.schedule(requests, hold, { ...options, maxWait: `${maxWaitMs}ms` })
      : scheduleSoon(limiter, requests, hold, options));
    if (decision.allowed) return decision;

    // The real limit may be lower than its description: the key's override was not known yet, or the store is down and
    // this process has only a share. Try again if the real limit leads to a smaller reservation.
    const lowered = findDenyingLimits(decision, this.#describePolicies()).reduce(
      scaleToLimit,
      estimate,
    );
    const newCosts = fitEstimate(lowered, this.#describePolicies());
    return JSON.stringify(newCosts) === JSON.stringify(costs) ? decision : this.#schedule(lowered);
  }

  async #holdUntilEnd(
    reservation: Reservation,
    reservedCosts: readonly CallCost[],
  ): Promise<unknown> {
    const { options, pauses, reporter } = this.#context;
    const { account } = this.#plan;

    // Check again: a client of the service has received the key's override only now, and that may count money.
    const rejection = this.#checkPrice();
    if (rejection !== undefined) {
      return options.limiter.settle(reservation, 0).finally(() => this.#opened.resolve(rejection));
    }

    const sent = account && pauses.begin(account);
    this.#opened.resolve(this.#createTurn(sent));
    const ending = await this.#ended.promise;
    sent?.end();

    for (const { code, message } of this.#meter.findDiscrepancies(ending))
      reporter.warn(code, message);
    const finalCosts = this.#pricing.finalCosts(this.#meter.measure(ending), reservedCosts);

    return options.limiter.settle(reservation, finalCosts).then(({ settled, pending }) => {
      const heldUnits = reservation.ttlMs > 0;
      if (heldUnits && !settled && !pending) reporter.error(new Error(RESERVATION_LOST));
    }, reporter.error);
  }

  #createTurn(sent: SentCall | undefined): Turn {
    const { readTimeoutMs, reporter } = this.#context;
    const { signal } = this.#plan.request;

    const end: Turn["end"] = async (isComplete, failure) => {
      this.#ended.resolve({ isComplete, failure });
      await this.#finished;
    };

    return {
      pauseIfAsked: async (response) => sent?.pauseIfAsked(response),
      record: (event, read) => {
        try {
          this.#meter.record(read(event));
        } catch (error) {
          reporter.error(error);
        }
      },
      end,
      endWithStream: (source, watcher) =>
        watchStream(source, { ...watcher, signal, timeoutMs: readTimeoutMs, onEnd: end }),
    };
  }

  /** Returns an error if the model has no price, and a budget needs one. */
  #checkPrice(): DeniedCall | undefined {
    if (this.#pricing.hasPrice) return undefined;
    return this.#pricing.handleMissingPrice(this.#describePolicies());
  }

  /** Not cached, because the description of a key can change with each decision. */
  #describePolicies(): PolicyDescription[] {
    return this.#plan.keys.map((key) => describeBudget(this.#context.options.limiter, key));
  }
}
