// The entry point "tidegate/internal": the library's machinery, for the packages that build something like a limiter
// from it. It is no public API, and may change in any release. Export only what the sources of another package import.

// The client implements the same Limiter over HTTP. So it validates requests, runs calls and combines decisions with
// the code of the library.

export { LATE_SETTLEMENT_US } from "../algorithms/state/holds.ts";
export { runCall } from "../calls/abort.ts";
export { contextOf } from "../calls/call-context.ts";
export { createClosing } from "../calls/closing.ts";
export { OpenCalls } from "../calls/open-calls.ts";
export type { Reservations } from "../calls/reservations/reservations.ts";
export { createReadAll, weighUsage } from "../calls/usage/read-all.ts";
export { JobScheduler } from "../calls/waiting/schedule.ts";
export { combineDecisions } from "../decisions/combine.ts";
export { BLOCKED, createUnlimited, isBlocked } from "../decisions/decision.ts";
export { withDegraded } from "../decisions/degraded-source.ts";
export { holdsNothing, holdsPermits, NOTHING_HELD } from "../decisions/holdings.ts";
export { isReported } from "../decisions/keeps-waiting.ts";
export { positiveInteger, validateOptions } from "../options/options.ts";
export { readBlockMs } from "../policy/block-duration.ts";
export { EXACT_KEY_WARNING, looksLikePattern } from "../policy/exact-key.ts";
export { hasGrants } from "../policy/grants/carried-grants.ts";
export type { QueueHints } from "../policy/hints.ts";
export {
  fieldsOf,
  rejectOtherFields,
  requestsOf,
  toRequestList,
  validateCost,
  validateId,
  validateKey,
  validateRequest,
  validateRequests,
  withoutId,
} from "../policy/request.ts";

// The client treats the service like a shared store: with queues, timeouts, circuit breakers and a fallback in memory.

export { maxOfSpans, type Span } from "../algorithms/span.ts";
export { Circuit } from "../coordination/central/breaker/circuit.ts";
export { FailureAnswers } from "../coordination/central/fallback/failure-answers.ts";
export { CallQueue, type QueuedKind } from "../coordination/central/queue/call-queue.ts";
export type { Timing } from "../coordination/central/queue/cohort-context.ts";
export { PatientReads } from "../coordination/central/queue/patient-reads.ts";
export { PendingCall } from "../coordination/central/queue/pending-call.ts";
export { Timeout } from "../coordination/central/queue/timeout.ts";
export { isConnectTimeout, isUnavailable, OVERLOADED } from "../errors.ts";
export { shareOfPolicy } from "../policy/shares/node-share.ts";
export type { PolicyStore } from "../ports/store.ts";
export { changeSpans } from "../stores/memory/change-spans.ts";
export { InMemory } from "../stores/memory/memory-store.ts";

// The client also needs the clock, the timers and the warnings of a limiter.

export { type InternalTelemetry, reportCrossed, validateTelemetry } from "../ports/telemetry.ts";
export { afterSteps, type Timer, waitAtMost } from "../ports/timer.ts";
export { watchFreezes } from "../runtime/freeze-watch.ts";
export { guardTelemetry } from "../runtime/hooks.ts";
export { outsideRequest } from "../runtime/outside-request.ts";
export {
  createSystemId,
  microtaskScheduler,
  systemRandom,
  systemScheduler,
  systemTimer,
} from "../runtime/system.ts";
export { createSystemClock } from "../runtime/system-clock.ts";
export { SERVICE_MESSAGES, withWarnings } from "../runtime/warnings.ts";

// The simulator runs real limiters on simulated stores and networks, and compares their counts with the limits.

export { type CompiledLimit, isBucket } from "../algorithms/dispatch.ts";
export { validateGossip } from "../coordination/gossip/gossip-options.ts";
export { shareStore } from "../coordination/share-store.ts";
export { markNotRun, wasNotRun } from "../errors.ts";
export { costOf, unitsOf } from "../policy/limit-set.ts";
export { type Policy, withOtherLimits } from "../policy/policy.ts";
export { partOfLimit } from "../policy/shares/share.ts";
export { isListChoice } from "../policy/stored-choice.ts";
export { CountFeed } from "../ports/count-feed.ts";
export type { GossipProtocol } from "../ports/gossip-context.ts";
export { unwrapGossip, wrapGossip, wrapStore } from "../ports/handles.ts";
export { nameOfPart, partsOf } from "../ports/parts.ts";
export { PLAIN_ACCOUNTS, type PlainAccounts } from "../ports/plain-accounts.ts";
export type { Random } from "../ports/random.ts";
export type { Scheduler } from "../ports/scheduler.ts";
export { countRosters, type RemoteStore, type RosterCounts } from "../ports/shared-store.ts";
export type { Command, Outcome, Part } from "../ports/store.ts";

// The dashboard's agent edits the policies of an application's limiter, and uses the Redis of its store.

export {
  type DashboardHandle,
  dashboardHandleOf,
  shortFormLimiters,
} from "../calls/dashboard-handle.ts";
export type { PolicyEditor, PolicyEntries } from "../calls/requests/policy-entries.ts";
export type { StoreLink } from "../ports/shared-store.ts";
export { describeRedisFault } from "../stores/redis/faults.ts";

// The service and its control plane import only types from here, so that they load none of the code above.

export type { AnyStore } from "../ports/handles.ts";
export type { GossipMessage, GossipStatus, Peer, PeerChange } from "../ports/telemetry.ts";
