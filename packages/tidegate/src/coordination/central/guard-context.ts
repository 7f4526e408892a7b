// A GuardedStore puts a timeout, circuit breakers and a fallback around the store that nodes share. It has a class for
// each kind of call, and these classes work with the same objects.

import type { SteadyClock } from "../../ports/clock.ts";
import type { RemoteStore } from "../../ports/shared-store.ts";
import type { InternalTelemetry } from "../../ports/telemetry.ts";
import type { Timer } from "../../ports/timer.ts";
import type { BacklogWriter } from "./backlog/backlog-writer.ts";
import type { Circuits } from "./breaker/circuits.ts";
import type { DenialCache } from "./denial-cache.ts";
import type { FailureAnswers } from "./fallback/failure-answers.ts";
import type { Fallback } from "./fallback/fallback.ts";
import type { OwedSettlements } from "./fallback/owed-settlements.ts";
import type { DividedPolicies } from "./nodes/divided-policies.ts";

export interface GuardContext {
  /** The shared store itself. Its calls have no timeout, so send them through the channel of a circuit. */
  readonly store: RemoteStore;
  /** Routes a call to the circuit breaker of its server. */
  readonly circuits: Circuits;
  /** The store's recent denials, which this node may repeat without asking again. */
  readonly denials: DenialCache;
  /** Decides if the store does not answer, and hands its changes back afterwards. */
  readonly fallback: Fallback;
  /** Keeps the settlements that the store has not answered. */
  readonly settlements: OwedSettlements;
  /** Sends the entries that the fallback owes the store. */
  readonly backlog: BacklogWriter;
  /** The part of the fallback that changes only this node's memory. */
  readonly answers: FailureAnswers;
  /** Counts the nodes among which a limit is divided. */
  readonly nodes: DividedPolicies;
  readonly clock: SteadyClock;
  readonly timer: Timer;
  readonly telemetry: InternalTelemetry | undefined;
  /** Whether a limiter uses the store. Once it has closed, no background work may start. */
  isAttached(): boolean;
}
