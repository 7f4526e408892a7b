// The entry point "tidegate/internal": the parts of the library that Tidegate's other packages use. It is no public
// API, and may change in any release.

export { type CompiledLimit, isBucket } from "../algorithms/dispatch.ts";
export { runCall } from "../calls/abort.ts";
export { contextOf } from "../calls/call-context.ts";
export { type DashboardHandle, dashboardHandleOf } from "../calls/dashboard-handle.ts";
export { OpenCalls } from "../calls/open-calls.ts";
export type { PolicyEditor, PolicyEntries } from "../calls/requests/policy-entries.ts";
export { Resender } from "../calls/reservations/resender.ts";
export type { Reservations } from "../calls/reservations/reservations.ts";
export { createReadAll } from "../calls/usage/read-all.ts";
export { isReported } from "../calls/waiting/keeps-waiting.ts";
export { JobScheduler } from "../calls/waiting/schedule.ts";
export { Circuit } from "../coordination/central/breaker/circuit.ts";
export { FailureAnswers } from "../coordination/central/fallback/failure-answers.ts";
export { CallQueue, type QueuedKind } from "../coordination/central/queue/call-queue.ts";
export { PatientReads } from "../coordination/central/queue/patient-reads.ts";
export { PendingCall } from "../coordination/central/queue/pending-call.ts";
export type { Timing } from "../coordination/central/queue/tick-context.ts";
export { Timeout } from "../coordination/central/queue/timeout.ts";
export { validateGossip } from "../coordination/gossip/gossip-options.ts";
export { shareStore } from "../coordination/share-store.ts";
export { combineDecisions, withDegraded } from "../decisions/combine.ts";
export { createUnlimited } from "../decisions/decision.ts";
export { isConnectTimeout, isUnavailable, OVERLOADED } from "../errors.ts";
export { positiveInteger, validateOptions } from "../options/options.ts";
export { readBlockMs } from "../policy/block-duration.ts";
export { EXACT_KEY_WARNING, looksLikePattern } from "../policy/exact-key.ts";
export { costOf, unitsOf } from "../policy/limit-set.ts";
export type { Policy } from "../policy/policy.ts";
export {
  fieldsOf,
  type QueueHints,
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
export { partOfLimit } from "../policy/shares/share.ts";
export type { GossipProtocol } from "../ports/gossip-context.ts";
export {
  type AnyStore,
  unwrapGossip,
  wrapGossip,
  wrapStore,
} from "../ports/handles.ts";
export { nameOfPart } from "../ports/parts.ts";
export type { Random } from "../ports/random.ts";
export type { Scheduler } from "../ports/scheduler.ts";
export {
  countRosters,
  type RemoteStore,
  type RosterCounts,
  type StoreLink,
} from "../ports/shared-store.ts";
export type { Command, Outcome, Part, PolicyStore } from "../ports/store.ts";
export type {
  GossipMessage,
  GossipStatus,
  Peer,
  PeerChange,
} from "../ports/telemetry.ts";
export { type InternalTelemetry, reportCrossed, validateTelemetry } from "../ports/telemetry.ts";
export { afterSteps, type Timer } from "../ports/timer.ts";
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
export { InMemory } from "../stores/memory/memory-store.ts";
export { describeRedisFault } from "../stores/redis/faults.ts";
