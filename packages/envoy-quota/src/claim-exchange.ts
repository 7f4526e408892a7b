// Keeps the claims of a node in step with the log that all nodes share. A claim states how much of a limit a node
// wants. An exchange is a series of rounds. Each round has three steps:
//
// 1. Append the changed claims to the log, and read those of the other nodes. Other jobs run while this waits.
// 2. Grant the claims, and assign shares by the grants.
// 3. Collect the claims that have changed since, whether by step 2 or by other jobs. If there are none, stop.
//
// So `schedule()` has nothing to do during an exchange. After `close()`, the current round ends, and no other begins.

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

type RoundOutcome = "appended" | LogFailure;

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
  /** It is "exchanging" from `schedule()` until the end of the last round. */
  #state: "idle" | "exchanging" | "closed" = "idle";
  /** The latest failure, until a round succeeds. */
  #outage: LogFailure | undefined;

  constructor(options: ClaimExchangeOptions) {
    this.#options = options;
  }

  /** Set while the log is unavailable. */
  get failure(): LogFailure | undefined {
    return this.#outage;
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /** Does nothing if an exchange is already scheduled or running. */
  schedule(): void {
    if (this.#state !== "idle") return;
    this.#state = "exchanging";
    this.#options.timer.after(GATHER_MS, () => this.#runRounds());
  }

  close(): void {
    this.#state = "closed";
  }

  /** Exchanges claims with the log until this node has no new ones. Even without any, it reads the log once. */
  async #runRounds(): Promise<void> {
    let claims = await this.#options.jobs.run(this.#collectClaims());
    while (this.#state === "exchanging") {
      let outcome: RoundOutcome = "appended";
      try {
        await this.#options.others.appendAndRead(claims);
      } catch (cause) {
        outcome = { cause };
      }
      claims = await this.#options.jobs.run(this.#finishRound(claims, outcome));
      if (claims.size === 0) break;
    }
    if (this.#state === "exchanging") this.#state = "idle";
  }

  /** Steps 2 and 3 of a round. Returns the claims for the next one. */
  *#finishRound(claims: Claims, outcome: RoundOutcome): QuotaJob<Claims> {
    if (outcome === "appended") this.#grantAll(claims);
    else this.#recordOutage(outcome);

    yield* this.#options.assign();
    return yield* this.#collectClaims();
  }

  #grantAll(claims: Claims): void {
    for (const [id, { share }] of claims) this.#options.limits.grant(id, share);
    this.#outage = undefined;
  }

  #recordOutage(failure: LogFailure): void {
    // The log may come back empty, so all claims must be sent again then.
    const hasJustBegun = this.#outage === undefined;
    if (hasJustBegun) this.#options.limits.forgetPublished();
    this.#outage = failure;
  }

  *#collectClaims(): QuotaJob<Claims> {
    return yield* this.#options.limits.updateClaims({ isLogDown: this.#outage !== undefined });
  }
}
