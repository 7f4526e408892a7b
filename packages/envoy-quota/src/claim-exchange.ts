// Keeps the claims of a node in step with the log that all nodes share. A claim states how much of a limit a node
// wants. Each round appends the changed claims, reads those of the other nodes, and assigns shares. That may
// change claims again, so the rounds go on until none has changed.

import type { Timer } from "tidegate/internal";
import type { JobQueue, QuotaJob } from "./job-queue.ts";
import type { LimitTable } from "./limit-table.ts";
import type { OtherNodes } from "./other-nodes.ts";
import type { Claim } from "./shares.ts";

/** By the id of their limit. */
type Claims = Map<string, Claim>;

interface LogFailure {
  readonly cause: unknown;
}

interface ClaimExchangeOptions {
  readonly timer: Timer;
  readonly jobs: JobQueue;
  readonly others: OtherNodes;
  readonly limits: LimitTable;
  /** Assigns shares by the latest grants, and sends them. */
  readonly assign: () => QuotaJob;
}

/** Changes within this time share one exchange. */
const GATHER_MS = 5;

export class ClaimExchange {
  readonly #options: ClaimExchangeOptions;
  /** An exchange with the log is scheduled or running in the state "exchanging". */
  #state: "idle" | "exchanging" | "closed" = "idle";
  #failure: LogFailure | undefined;

  constructor(options: ClaimExchangeOptions) {
    this.#options = options;
  }

  /** Set while the log is unavailable. */
  get failure(): LogFailure | undefined {
    return this.#failure;
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /** Does nothing if an exchange is already scheduled or running. */
  schedule(): void {
    if (this.#state !== "idle") return;
    this.#state = "exchanging";
    this.#options.timer.after(GATHER_MS, () => this.#exchange());
  }

  close(): void {
    this.#state = "closed";
  }

  /** Exchanges claims with the log until this node has no new ones. Even without any, it reads the log once. */
  async #exchange(): Promise<void> {
    let claims = await this.#options.jobs.run(this.#takeClaims());
    while (this.#state === "exchanging") {
      let failure: LogFailure | undefined;
      try {
        await this.#options.others.exchange(claims);
      } catch (cause) {
        failure = { cause };
      }
      claims = await this.#options.jobs.run(this.#finishRound(claims, failure));
      if (claims.size === 0) break;
    }
    if (this.#state === "exchanging") this.#state = "idle";
  }

  /** Assigns shares after an exchange of these claims, and returns the next claims. */
  *#finishRound(claims: Claims, failure: LogFailure | undefined): QuotaJob<Claims> {
    if (failure === undefined) {
      for (const [id, { share }] of claims) this.#options.limits.grant(id, share);
    } else if (this.#failure === undefined) {
      // The log has just gone down, and may come back empty.
      this.#options.limits.forgetPublished();
    }
    this.#failure = failure;

    yield* this.#options.assign();
    return yield* this.#takeClaims();
  }

  *#takeClaims(): QuotaJob<Claims> {
    return yield* this.#options.limits.takeClaims({ isLogDown: this.#failure !== undefined });
  }
}
