// The core of all adapters: estimates a call, holds its reservation through schedule(), and settles it once.

import type { Decision } from "../../decision.ts";
import type { KeyRequest, PolicyDescription, Reservation } from "../../limiter.ts";
import { validateDuration } from "../../options/duration.ts";
import { show } from "../../options/problem.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import { reportError } from "../core/admission.ts";
import { type MisuseCode, reportOnce } from "../core/misuse.ts";
import {
  type BudgetOptions,
  type ModelCall,
  type Price,
  UP_TO_A_DAY,
  validateBudget,
  validatePrice,
} from "./options.ts";
import { denialOf, type Failure, pauseMsOf, RefusedCall } from "./refused-call.ts";
import { type Asked, TokenMeter, type UsageReport } from "./token-meter.ts";
import { type CallCost, countByCharacters } from "./tokens.ts";
import { watch } from "./watch.ts";

/** An admitted call. */
export interface Turn {
  /** Records an event of the response. Never throws. */
  note<Event>(event: Event, read: (event: Event) => UsageReport): void;
  /** Settles at the first call. Never rejects. */
  end(isComplete: boolean, failure?: Failure): Promise<void>;
  /** Returns a copy of a stream, and ends the turn with it. */
  watch<Chunk>(
    source: ReadableStream<Chunk>,
    size: (chunk: Chunk) => number,
    see: (chunk?: Chunk) => void,
  ): ReadableStream<Chunk>;
}

type Estimated = KeyRequest & { cost: CallCost };

const LOST = "The reservation of a model call was lost, so its true cost is not charged.";
const NO_USAGE =
  "A model's response ended without its usage, so the estimate stays charged. For a stream of Chat Completions, set " +
  "stream_options: { include_usage: true }.";

export class Budget {
  readonly #readTimeoutMs: number;
  readonly #options: BudgetOptions;
  readonly #count: (text: string) => number;

  constructor(owner: string, options: BudgetOptions, own?: string[]) {
    validateBudget(owner, options, own);
    this.#options = options;
    this.#count = options.countTokens ?? countByCharacters;
    this.#readTimeoutMs = validateDuration("readTimeout", options.readTimeout ?? "1m", UP_TO_A_DAY);
  }

  /** Rejects only if the call's signal aborts. */
  async open(asked: Asked): Promise<Turn | RefusedCall> {
    try {
      return await this.#open(asked);
    } catch (error) {
      asked.signal?.throwIfAborted();
      this.#report(error);
      return new RefusedCall(500, "The rate limiter failed.", null, error);
    }
  }

  readonly #report = (error: unknown): void => void reportError(this.#options, error, undefined);

  warn(code: MisuseCode, message: string): void {
    try {
      reportOnce(this.#options.onWarning ?? emitWarning, code, message);
    } catch (error) {
      this.#report(error);
    }
  }

  async #open(asked: Asked): Promise<Turn | RefusedCall> {
    const { limiter, budgets = [], provider, prices, maxWait } = this.#options;
    const { call, signal } = asked;
    const account = typeof provider === "function" ? await provider(call) : provider;
    const keys = [
      typeof budgets === "function" ? await budgets(call) : budgets,
      account ?? [],
    ].flat();
    await limiter.connecting?.();
    const policies = keys.map((one) => this.#describe(one));
    const price = priceOf(prices, call);
    if (price === undefined) {
      const paid = policies.filter(({ limits }) =>
        limits.some(({ unit }) => unit === "microdollars"),
      );
      const message = `The model ${show(call.model)} has no price; choose another, or add it to the option prices.`;
      if (paid.length > 0 || prices !== undefined) this.warn("TIDEGATE_NO_PRICE", message);
      if (paid.some(({ shadow }) => !shadow)) return new RefusedCall(400, message, null);
    }
    const meter = new TokenMeter(asked, price, this.#count, this.#options.defaultOutputTokens);
    const requests = keys.map((one, index) => ({
      ...one,
      cost: fit(meter.estimate, policies[index]!),
    }));
    const opened = Promise.withResolvers<Turn>();
    const work = async (reservation: Reservation) => {
      const ended = Promise.withResolvers<Parameters<Turn["end"]>>();
      const end: Turn["end"] = async (...ending) => {
        ended.resolve(ending);
        await scheduled;
      };
      meter.start();
      opened.resolve(this.#turn(meter, signal, end));
      const [isComplete, failure] = await ended.promise;
      if (isComplete && !meter.isFinal) this.warn("TIDEGATE_NO_USAGE", NO_USAGE);
      // The block comes first, because the settlement wakes the next call.
      const pauseMs = pauseMsOf(failure);
      if (account !== undefined && pauseMs > 0)
        await limiter.block(account, pauseMs).catch(this.#report);
      const used = requests.map(({ cost }) => meter.used(cost, failure));
      await limiter
        .settle(reservation, used, meter.outcome(isComplete, failure))
        .then(({ settled, pending }) => {
          if (!settled && !pending && reservation.ttlMs > 0) this.#report(new Error(LOST));
        }, this.#report);
    };
    const options = { ...(maxWait ? { maxWait } : { retry: false }), ...(signal && { signal }) };
    const schedule = async (): Promise<Decision> => {
      const decision = await limiter.schedule(requests, work, options);
      return !decision.allowed && this.#lower(requests, decision) ? schedule() : decision;
    };
    const scheduled = schedule();
    return Promise.race([opened.promise, scheduled.then(denialOf)]);
  }

  #turn(meter: TokenMeter, signal: AbortSignal | undefined, end: Turn["end"]): Turn {
    return {
      end,
      note: (event, read) => {
        try {
          meter.note(read(event));
        } catch (error) {
          this.#report(error);
        }
      },
      watch: (source, size, see) =>
        watch(source, { signal, timeoutMs: this.#readTimeoutMs, size, see, end }),
    };
  }

  /**
   * Lowers estimates that exceed the limit of a denial, and returns whether there were any. `describe` may have shown a
   * higher limit: a client receives overrides only with an answer, and a fallback has only a share.
   */
  #lower(requests: Estimated[], { parts = [] }: Decision): boolean {
    const lowered = requests.filter((request, index) => {
      const { limit = 0, limitName } = parts[index] ?? {};
      const { unit = "" } =
        this.#describe(request).limits.find(({ name }) => name === limitName) ?? {};
      if (limit === 0 || parts[index]!.allowed || (request.cost[unit] ?? 0) <= limit) return false;
      request.cost = { ...request.cost, [unit]: limit };
      return true;
    });
    return lowered.length > 0;
  }

  #describe(request: KeyRequest): PolicyDescription {
    return this.#options.limiter.describe(request.policy!, request.key, request);
  }
}

function priceOf(prices: BudgetOptions["prices"] = {}, call: ModelCall): Price | undefined {
  if (typeof prices !== "function")
    return Object.hasOwn(prices, call.model) ? prices[call.model] : undefined;
  const price = prices(call);
  if (price !== undefined) validatePrice(call.model, price);
  return price;
}

/** Lowers an estimate to the limits, so that an unused key is never refused for it. */
function fit(estimate: CallCost, { limits }: PolicyDescription): CallCost {
  const cost = { ...estimate };
  for (const { unit = "", limit, soft, algorithm } of limits) {
    // A fair share gives a new key only a part of its bucket, if other keys are active.
    const most = algorithm === "fair-share" ? Math.ceil(limit / 4) : limit;
    if (!soft && Object.hasOwn(cost, unit)) cost[unit] = Math.min(cost[unit]!, most);
  }
  return cost;
}
