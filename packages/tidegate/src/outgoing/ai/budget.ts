// The entry to a model budget, for all adapters. An adapter calls `open` before it sends a call to a language model. It
// gets either a denial, or a "turn": the permission to send, through which it reports the response.

import type { Limiter } from "../../limiter.ts";
import { PAUSE_MESSAGE, Pauses } from "../pauses/pauses.ts";
import { requirePauses } from "../pauses/require-pauses.ts";
import { parseDurationOption, parseMaxWait, sleep } from "../time.ts";
import { type BudgetContext, BudgetedCall } from "./budgeted-call.ts";
import { countsMoney } from "./call-pricing.ts";
import { DeniedCall } from "./denied-call.ts";
import { type BudgetKey, type BudgetOptions, describeBudget, validateBudget } from "./options.ts";
import { createReporter, type Reporter } from "./reporter.ts";
import type { ModelRequest } from "./token-meter.ts";
import type { Turn } from "./turn.ts";

export class Budget {
  readonly reporter: Reporter;
  readonly #context: BudgetContext;
  readonly #maxWaitMs: number;

  /**
   * @param owner the name of the public function, for error messages.
   * @param extraOptions names of further options, which the adapter validates.
   */
  constructor(owner: string, options: BudgetOptions, extraOptions?: string[]) {
    validateBudget(owner, options, extraOptions);
    const pauses = new Pauses(options);

    const { limiter, provider, maxWait = 0 } = options;
    if (typeof provider !== "function") checkAccount(limiter, provider);

    this.#maxWaitMs = parseMaxWait(maxWait);
    const readTimeoutMs = parseDurationOption("readTimeout", options.readTimeout ?? "1m");
    this.reporter = createReporter(options);
    this.#context = { options, pauses, readTimeoutMs, reporter: this.reporter };
  }

  /** Reserves the estimated cost of a call. Rejects only if its signal aborts; other errors become a denial. */
  async open(request: ModelRequest): Promise<Turn | DeniedCall> {
    const { options, pauses } = this.#context;
    const { limiter, provider } = options;

    try {
      // The account is the key that stands for our own quota at the provider. The constructor has checked a fixed one.
      const account =
        typeof provider === "function"
          ? checkAccount(limiter, await provider(request.call))
          : provider;

      // The provider may have asked for a pause. The limiter enforces it, unless it could not be stored there.
      const pauseMs = account ? pauses.localPauseMs(account) : 0;
      if (pauseMs > this.#maxWaitMs) return new DeniedCall(429, PAUSE_MESSAGE, pauseMs);
      await sleep(limiter, pauseMs, request.signal);

      return await this.#reserve(request, account, this.#maxWaitMs - pauseMs);
    } catch (error) {
      request.signal?.throwIfAborted();
      if (error instanceof DeniedCall) return error;
      this.reporter.error(error);
      return new DeniedCall(500, "The rate limiter failed.", null, error);
    }
  }

  /** Whether an enforced budget counts money. If a function chooses the budgets, the option `prices` has to tell. */
  async mayCountMoney(): Promise<boolean> {
    const { limiter, budgets = [], provider = [], prices } = this.#context.options;
    if (typeof budgets === "function" || typeof provider === "function")
      return prices !== undefined;

    await limiter.connecting?.();
    const policies = [budgets, provider].flat().map((budget) => describeBudget(limiter, budget));
    return policies.some((policy) => countsMoney(policy) && !policy.shadow);
  }

  async #reserve(
    request: ModelRequest,
    account: BudgetKey | undefined,
    maxWaitMs: number,
  ): Promise<Turn | DeniedCall> {
    const { limiter, budgets = [] } = this.#context.options;
    const chosen = typeof budgets === "function" ? await budgets(request.call) : budgets;
    const keys = [chosen, account ?? []].flat();

    // A client of the Tidegate service must load the policies first.
    await limiter.connecting?.();

    return new BudgetedCall(this.#context, { request, keys, account, maxWaitMs }).start();
  }
}

/** Returns the account. Throws if its policy cannot be paused. */
function checkAccount(limiter: Limiter, account: BudgetKey | undefined): BudgetKey | undefined {
  if (account) requirePauses(limiter, "provider", account.policy);
  return account;
}
