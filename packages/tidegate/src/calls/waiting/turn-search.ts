// The wait of one job in schedule(): a loop over `reserve`, until the limits allow the job or its `maxWait` ends. The
// job takes nothing until it can start. Each round has three steps:
//
//   1. Wait in the queue of a key, until the older jobs there let this one ask the store.
//   2. Ask. An allowed answer ends the wait, and so does a denial that lasts too long.
//   3. Join the queue of the key that has denied the job, and sleep. A settlement in this limiter wakes it early.
//
// The queue acts on a sleeping job in two ways. It wakes the job when its turn may have come. And it sets `waiter.late`
// once it knows that the turn would come after `maxWait`; the job then gives up with the denial of a job ahead.
//
// Jobs with the same requests are "equal". If several of them ask at once, the oldest gets the first reservation.

import type { Decision } from "../../decisions/decision.ts";
import { keepsWaiting } from "../../decisions/keeps-waiting.ts";
import type { Limiter, Requests } from "../../limiter.ts";
import { IS_WORKER } from "../../platform/node-module.ts";
import { createGivenUpHint, type ReserveHints, type WaiterHint } from "../../policy/hints.ts";
import type { Reservations } from "../reservations/reservations.ts";
import type { WaiterAnswer } from "../reservations/waiters/waiter-answer.ts";
import { startHeartbeat } from "./heartbeat.ts";
import { type Job, wakeOnAbort } from "./job.ts";
import type { OpenJobs } from "./open-jobs.ts";
import { isNewerThan, type Reply } from "./queues/calls-in-flight.ts";
import { timeLeftMs, type Waiter } from "./queues/wait-queue.ts";
import { requeue } from "./requeue.ts";
import { type WaitContext, WaitHistory } from "./turns/wait-history.ts";
import { copyDenial, createOverloadDenial } from "./unasked-denials.ts";

/** The maximum number of waiting jobs in one limiter. Each takes about 2 kB. */
const MAX_WAITERS = 50_000;

export interface TurnContext extends WaitContext {
  readonly calls: Reservations & Pick<Limiter, "describe">;
  readonly jobs: OpenJobs;
}

/**
 * Returns a reservation, or the denial that ends the wait. The job has then left all wait queues.
 * @param hints apply only with `retry: false`.
 */
export function awaitTurn(context: TurnContext, job: Job, hints?: ReserveHints): Promise<Decision> {
  // Such a job enters no wait queue.
  if (job.options.retry === false) return reserve(context, job, job.requests, hints);

  const stopListening = wakeOnAbort(job);
  const stopHeartbeat = IS_WORKER ? startHeartbeat(job.waiter, context) : undefined;
  const history = new WaitHistory(context, job.waiter);

  return askInTurn(context, job, history).finally(() => {
    stopHeartbeat?.();
    stopListening?.();
    context.queues.leave(job.waiter);
    history.releasePositions();
  });
}

async function askInTurn(context: TurnContext, job: Job, history: WaitHistory): Promise<Decision> {
  const { queues, timer } = context;
  const { waiter } = job;

  // If too many jobs wait, this one may ask once, unless it would overtake another.
  const isFull = queues.size >= MAX_WAITERS;
  if (isFull && queues.findOlderHead(waiter)) return createOverloadDenial(job.requests);

  for (;;) {
    const verdict = isFull ? "last-try" : await awaitSendTime(context, job);
    const isLastTry = verdict === "last-try";
    if (isLastTry) {
      const denialAhead = findDenialAhead(waiter);
      if (denialAhead !== undefined) return giveUp(context, job, denialAhead);
      // Nobody ahead has been denied, so the limits may have room for this job too. It asks once, on its own.
      queues.leave(waiter);
    }

    // This call sees every change so far. Only a wake-up from now on should cut the next sleep short.
    waiter.sleeper.clearWakeUp();
    const hint = history.createHint({ isLastTry });
    const reply = await askThroughQueue(context, job, hint);
    // Our answer went to an equal job, whose own call then failed. So ask again.
    if (reply === undefined) continue;

    const decision = withoutQueueFields(reply.answer);
    if (!keepsWaiting(decision, hint)) {
      // An equal job has passed on a denial that may be outdated.
      if (!decision.allowed && isNewerThan(waiter, reply)) continue;

      passOnLastReply(waiter, reply, decision);
      return decision;
    }

    const { queueName, sleepMs } = requeue(context, job, history, {
      hint,
      reply,
      denial: decision,
    });
    await waiter.sleeper.sleep(timer, sleepMs);
    history.recordSleep(queueName, reply.answeredUs);
  }
}

/** An answer also has numbers from which the queue plans its calls. The caller must not see those. */
function withoutQueueFields(answer: WaiterAnswer): Decision {
  if (answer.allowed && answer.room === undefined) return answer;

  const { room, restMs, stepUnits, stepUs, ...decision } = answer;
  return decision;
}

/** The queue knows the last denial of a job ahead, and may have marked this one as late because of it. */
function findDenialAhead({ late, queue }: Waiter): Decision | undefined {
  return late?.denial ?? queue?.outlook.denial;
}

/** Lets the jobs behind a waiter use the reply that has ended its wait: for their timing, or as their own denial. */
function passOnLastReply(waiter: Waiter, reply: Reply, decision: Decision): void {
  if (decision.allowed) {
    waiter.queue?.recordReply(waiter, reply);
  } else {
    waiter.queue?.outlook.shareDenial(waiter, decision, reply);
  }
}

/** Waits until the older jobs of its keys let the job ask, or until its `maxWait` proves too short for that. */
async function awaitSendTime(context: TurnContext, job: Job): Promise<"may-ask" | "last-try"> {
  const { queues, jobs, clock, timer } = context;
  const { waiter } = job;

  for (;;) {
    jobs.throwIfCancelled(job);
    if (waiter.late) return "last-try";

    // The oldest job waits only for the best moment to send. Any other waits for those ahead: Infinity until woken.
    const nowUs = clock.now();
    const behindOthersMs = (queues.lineUp(waiter, nowUs) - nowUs) / 1_000;
    const isOldest = queues.findOlderHead(waiter) === undefined;
    const waitMs = isOldest ? waiter.queue!.pacer.holdBackMs(nowUs) : behindOthersMs;
    const sleepMs = Math.min(waitMs, timeLeftMs(waiter, clock));

    // No sleep remains if the job is due, or if its `maxWait` has ended. It may ask unless others still hold it up.
    const isHeldUp = behindOthersMs !== 0;
    if (sleepMs <= 0) return isHeldUp ? "last-try" : "may-ask";

    await waiter.sleeper.sleep(timer, Number.isFinite(sleepMs) ? Math.ceil(sleepMs) : undefined);
  }
}

/** Resolves with the reply, or with undefined if an equal job has got that; see queues/calls-in-flight.ts. */
function askThroughQueue(context: TurnContext, job: Job, hint: WaiterHint) {
  const { queues, clock } = context;
  const askedUs = clock.now();
  const { arrivals } = queues;
  return queues.ask(job.waiter, askedUs, async () => {
    const answer = await reserve(context, job, job.requests, { waiter: hint });
    return { answer, askedUs, answeredUs: clock.now(), arrivals };
  });
}

/** Ends the wait of a job that is behind others, with the denial that one of them got. */
async function giveUp(context: TurnContext, job: Job, denial: Decision): Promise<Decision> {
  const { waiter } = job;
  const request = waiter.requests[waiter.queueNames.indexOf(waiter.queue!.name)]!;
  context.queues.leave(waiter);

  // The time until its turn would have come: from the queue's forecast if there is one, or else from the denial.
  const turnMs = waiter.late
    ? Math.max(Math.ceil((waiter.late.turnUs - context.clock.now()) / 1_000), 1)
    : denial.retryAfterMs!;

  await reportGivenUp(context, job, request, createGivenUpHint(denial.limitName, turnMs));
  return copyDenial(denial, turnMs);
}

/** The telemetry may be that of the service, which only a call can reach. With this hint, the call takes nothing. */
function reportGivenUp(context: TurnContext, job: Job, request: Requests, hint: WaiterHint) {
  return reserve(context, job, request, { waiter: hint });
}

function reserve({ calls, jobs }: TurnContext, job: Job, requests: Requests, hints?: ReserveHints) {
  const { signal, ttl } = job.options;
  jobs.throwIfCancelled(job);
  return calls.reserve(requests, signal ? { ttl, signal } : { ttl }, hints);
}
