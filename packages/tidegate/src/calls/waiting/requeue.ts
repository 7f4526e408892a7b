// Handles a denial after which a job of schedule() keeps waiting. The job moves to the wait queue of the key that has
// denied it, and sleeps there until its next call.
//
// Two plans say when that call is due, and the earlier one wins. The job's history has the pause after which it must
// poll. The queue's pacer has the moment at which a call must leave, to reach the store just when the limit has room.

import { findDeniedIndex } from "../../decisions/combine.ts";
import type { Decision } from "../../decisions/decision.ts";
import type { CheckRequest, Limiter } from "../../limiter.ts";
import { MAX_KEEP_MS, type WaiterHint } from "../../policy/hints.ts";
import type { Job } from "./job.ts";
import type { OpenJobs } from "./open-jobs.ts";
import type { Reply } from "./queues/calls-in-flight.ts";
import { timeLeftMs } from "./queues/wait-queue.ts";
import type { WaitContext, WaitHistory } from "./turns/wait-history.ts";

/** The longest pause under a leaky bucket. Its rate may be raised elsewhere, as in the service. */
const MAX_PACED_PAUSE_MS = 1_000;

interface RequeueContext extends WaitContext {
  readonly calls: Pick<Limiter, "describe">;
  readonly jobs: OpenJobs;
}

/** A call that was denied, after which the job keeps waiting. */
interface DeniedCall {
  /** How the call has described the job's wait to the store. */
  readonly hint: WaiterHint;
  readonly reply: Reply;
  readonly denial: Decision;
}

/** Returns the queue that the job has joined, and how long it should sleep there. Throws if it is cancelled. */
export function requeue(
  context: RequeueContext,
  job: Job,
  history: WaitHistory,
  { hint, reply, denial }: DeniedCall,
): { queueName: string; sleepMs: number } {
  const { queues, jobs, clock } = context;
  const { waiter } = job;

  // A job may have a list of requests, each with its own queue.
  const index = findDeniedIndex(denial);
  const algorithm = findDenyingAlgorithm(context, waiter.requests[index]!, denial);
  const queue = queues.join(waiter, waiter.queueNames[index]!);

  queue.recordDenial(waiter, denial.parts?.[index] ?? denial, reply);
  history.recordDenial(queue.name, denial.limitName, reply.answeredUs);
  jobs.throwIfCancelled(job);
  queue.recordReply(waiter, reply);

  const pauseMs =
    algorithm === "concurrency"
      ? history.planPauseForPermit(denial, hint, queue.name)
      : history.planPauseForUnits(denial, hint);
  const dueMs = Math.min(pauseMs, queue.pacer.msUntilNextCall(reply.answeredUs));

  const sleepMs = boundPauseMs(dueMs, reply, algorithm);
  const wholeMs = Math.ceil(Math.min(sleepMs, timeLeftMs(waiter, clock)));
  return { queueName: queue.name, sleepMs: Math.max(wholeMs, 1) };
}

function boundPauseMs(dueMs: number, { answer }: Reply, algorithm: string | undefined): number {
  // If the job had to yield to an older one, its answer demands a minimum pause.
  const minMs = answer.restMs ?? 0;
  // Even an exact wait has a maximum, because a reset or a raised limit may end it early.
  const maxMs = algorithm === "leaky-bucket" ? MAX_PACED_PAUSE_MS : MAX_KEEP_MS;
  return Math.min(Math.max(dueMs, minMs), maxMs);
}

function findDenyingAlgorithm({ calls }: RequeueContext, request: CheckRequest, denial: Decision) {
  try {
    const { limits } = calls.describe(request.policy!, request.key, request);
    return limits.find(({ name }) => name === denial.limitName)?.algorithm;
  } catch {
    // A client of the service may not have the policy yet.
    return undefined;
  }
}
