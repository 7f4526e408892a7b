// The core of all adapters: estimates a call, holds its reservation through schedule(), and settles it once.

import { scheduleSoon } from "../../calls/waiting/permit-wait.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { PolicyDescription, Reservation } from "../../limiter.ts";
import { type MisuseCode, reportOnce } from "../../middleware/core/misuse.ts";
import { reportError } from "../../middleware/core/report-error.ts";
import { isZeroDuration, parseDurationWithUnit } from "../../options/duration.ts";
import { show } from "../../options/problem.ts";
import { withResolvers } from "../../platform/es2024.ts";
import { emitWarning } from "../../runtime/warnings.ts";
import { PAUSED, Pauses, sleep, UP_TO_A_DAY } from "../pauses/pauses.ts";
import type { ResponseHead } from "../pauses/quota-headers.ts";
import { requirePauses } from "../pauses/require-pauses.ts";
import { watch } from "../watch-stream.ts";
import { DeniedCall, describeDeniedCall, type Failure } from "./denied-call.ts";
import { deniedLimits, fit, lower } from "./fit-estimate.ts";
import {
  type BudgetKey,
  type BudgetOptions,
  describeBudget,
  type ModelCall,
  type Price,
  type TokenUsage,
  validateBudget,
  validatePrice,
} from "./options.ts";
import { type Asked, type CallTokens, TokenMeter, type UsageReport } from "./token-meter.ts";
import { type CallCost, computeCallCost, mapUnits } from "./tokens.ts";

/** An allowed call. */
export interface Turn {
  /** Pauses the `provider` key if the response asks for that. Call it before `end`. Never rejects. */
  follow(response: ResponseHead): Promise<unknown>;
  /** Records an event of the response. Never throws. */
  record<Event>(event: Event, read: (event: Event) => UsageReport): void;
  /** Settles at the first call. Never rejects. */
  end(isComplete: boolean, failure?: Failure): Promise<void>;
  /** Returns a copy of a stream, and ends the turn with it. */
  watch<Chunk>(
    source: ReadableStream<Chunk>,
    size: (chunk: Chunk) => number,
    see: (chunk?: Chunk) => void,
  ): ReadableStream<Chunk>;
}

const LOST = "The reservation for a model call was lost, so its actual cost was not charged.";
const NO_AUDIO_PRICE =
  "A call included audio, which was charged at the text price. Add audioInput and audioOutput to the model's price.";

export class Budget {
  readonly #readTimeoutMs: number;
  readonly #options: BudgetOptions;
  readonly #pauses: Pauses;
  readonly #maxWaitMs: number;

  constructor(owner: string, options: BudgetOptions, extraOptions?: string[]) {
    validateBudget(owner, options, extraOptions);
    this.#options = options;
    this.#pauses = new Pauses(options);
    const { limiter, provider, maxWait = 0 } = options;
    if (provider && typeof provider !== "function")
      requirePauses(limiter, "provider", provider.policy);
    this.#maxWaitMs = isZeroDuration(maxWait)
      ? 0
      : parseDurationWithUnit("maxWait", maxWait, UP_TO_A_DAY);
    this.#readTimeoutMs = parseDurationWithUnit(
      "readTimeout",
      options.readTimeout ?? "1m",
      UP_TO_A_DAY,
    );
  }

  /** Rejects only if the call's signal aborts. */
  async open(asked: Asked): Promise<Turn | DeniedCall> {
    try {
      const { provider } = this.#options;
      const account = typeof provider === "function" ? await provider(asked.call) : provider;
      if (account && account !== provider)
        requirePauses(this.#options.limiter, "provider", account.policy);
      const pauseMs = account ? this.#pauses.localMs(account) : 0;
      if (pauseMs > this.#maxWaitMs) return new DeniedCall(429, PAUSED, pauseMs);
      await sleep(this.#options.limiter, pauseMs, asked.signal);
      return await this.#open(asked, account, this.#maxWaitMs - pauseMs);
    } catch (error) {
      asked.signal?.throwIfAborted();
      this.#report(error);
      return new DeniedCall(500, "The rate limiter failed.", null, error);
    }
  }

  readonly #report = (error: unknown): void => void reportError(this.#options, error, undefined);

  warn(code: MisuseCode, message: string, subject?: string): void {
    reportOnce(this.#options.onWarning ?? emitWarning, code, message, subject);
  }

  #guard(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#report(error);
    }
  }

  /**
   * schedule() holds a reservation only while its callback runs, but the adapter makes the call. So the callback hands
   * out the turn through `opened`, waits until the adapter ends it, and then settles.
   */
  async #open(
    asked: Asked,
    account: BudgetKey | undefined,
    maxWaitMs: number,
  ): Promise<Turn | DeniedCall> {
    const { limiter, budgets = [], prices } = this.#options;
    const { call, signal } = asked;
    const chosen = typeof budgets === "function" ? await budgets(call) : budgets;
    const keys = [chosen, account ?? []].flat();
    await limiter.connecting?.();
    const describe = () => keys.map((key) => describeBudget(limiter, key));
    const meter = new TokenMeter(asked, this.#options);
    let price: Price | undefined;
    const estimate = computeCallCost(
      meter.estimate,
      (usage) => (price = findPrice(prices, call, usage)),
    );
    const checkPrice = () => (price ? undefined : this.#rejectUnpriced(call, describe()));
    const rejection = checkPrice();
    if (rejection !== undefined) return rejection;
    const opened = withResolvers<Turn | DeniedCall>();
    const holdUntilEnd = async (reservation: Reservation, costs: CallCost[]) => {
      // A client of the service has the key's override only now.
      const rejection = checkPrice();
      if (rejection !== undefined)
        return limiter.settle(reservation, 0).finally(() => opened.resolve(rejection));
      const ended = withResolvers<Parameters<Turn["end"]>>();
      const end: Turn["end"] = async (...ending) => {
        ended.resolve(ending);
        await scheduled;
      };
      const sent = account && this.#pauses.begin(account);
      opened.resolve({
        end,
        follow: async (response) => sent?.follow(response),
        record: (event, read) => this.#guard(() => meter.record(read(event))),
        watch: (source, size, see) =>
          watch(source, { signal, timeoutMs: this.#readTimeoutMs, size, see, end }),
      });
      const [isComplete, failure] = await ended.promise;
      sent?.end();
      for (const [code, message] of meter.differences(isComplete)) this.warn(code, message);
      const { likely, min } = this.#computeCost(meter.measure(isComplete, failure), call, price);
      // The unknown part of a call stays as it was reserved.
      const used = costs.map((reserved) =>
        mapUnits(likely, (amount, unit) =>
          reserved[unit]! < estimate[unit]!
            ? Math.max(Math.min(amount, reserved[unit]!), min[unit]!)
            : amount,
        ),
      );
      return limiter.settle(reservation, used).then(({ settled, pending }) => {
        if (!settled && !pending && reservation.ttlMs > 0) this.#report(new Error(LOST));
      }, this.#report);
    };
    const options = signal ? { signal } : {};
    const schedule = async (wanted: CallCost): Promise<Decision> => {
      const costs = fit(wanted, describe());
      const requests = keys.map((key, index) => ({ ...key, cost: costs[index]! }));
      const run = (held: Reservation) => holdUntilEnd(held, costs);
      const decision = await (maxWaitMs
        ? limiter.schedule(requests, run, { ...options, maxWait: `${maxWaitMs}ms` })
        : scheduleSoon(limiter, requests, run, options));
      if (decision.allowed) return decision;
      // `describe` may have shown a higher limit: an override was unknown, or a fallback has only a share.
      const lowered = deniedLimits(decision, describe()).reduce(lower, wanted);
      const isChanged = JSON.stringify(fit(lowered, describe())) !== JSON.stringify(costs);
      return isChanged ? schedule(lowered) : decision;
    };
    const scheduled = schedule(estimate);
    return Promise.race([opened.promise, scheduled.then(describeDeniedCall)]);
  }

  /** @param before the price of the estimate. It applies if `prices` fails or has none for the usage. */
  #computeCost({ likely, min }: CallTokens, call: ModelCall, before: Price | undefined) {
    const priceAfter = (usage: TokenUsage) => {
      let price = before;
      this.#guard(() => (price = findPrice(this.#options.prices, call, usage) ?? before));
      const lacks = (kind: keyof Price) => usage[kind] > 0 && price && price[kind] === undefined;
      if (lacks("audioInput") || lacks("audioOutput"))
        this.warn("TIDEGATE_NO_PRICE", NO_AUDIO_PRICE, "audio");
      return price;
    };
    const cost = computeCallCost(likely, priceAfter);
    return { likely: cost, min: min === likely ? cost : computeCallCost(min, priceAfter) };
  }

  #rejectUnpriced({ model }: ModelCall, policies: PolicyDescription[]): DeniedCall | undefined {
    const paid = policies.filter(({ limits }) =>
      limits.some(({ unit }) => unit === "microdollars"),
    );
    const message = `The model ${show(model)} has no price; choose another, or add it to the prices option.`;
    if (paid.length > 0 || this.#options.prices) this.warn("TIDEGATE_NO_PRICE", message);
    return paid.some(({ shadow }) => !shadow) ? new DeniedCall(400, message, null) : undefined;
  }
}

function findPrice(
  prices: BudgetOptions["prices"] = {},
  call: ModelCall,
  usage: TokenUsage,
): Price | undefined {
  if (typeof prices !== "function")
    return Object.hasOwn(prices, call.model) ? prices[call.model] : undefined;
  const price = prices(call, usage);
  if (price !== undefined) validatePrice(call.model, price);
  return price;
}
