// Finds the jobs of a wait queue that cannot start within their `maxWait`, so that they give up at once, and without a
// call of their own. Such a job is marked as late, and woken.
//
// The evidence is the queue's last denial. It shows when the denied job can start, and at which rate the jobs behind
// it can follow (forecast.ts). The forecast lasts until a job asks again, or until a job that it has counted leaves.
//
// A reset, a refund or a raised limit may come at any time after the denied call was sent, even before its answer. So
// for a job that has arrived since, we prefer a new denial.

import type { Decision } from "../../../decisions/decision.ts";
import type { Sleeper } from "../sleeper.ts";
import { isNewerThan, type QueuedJob, type Reply } from "./calls-in-flight.ts";
import { Forecast } from "./forecast.ts";

/** A forecast visits every waiter. To bound that work, the next one is delayed by this much for each of them. */
const COOLDOWN_PER_WAITER_US = 100;

/** A job with the time that it may wait. */
export interface WaitingJob extends QueuedJob {
  /** The start and the end of its `maxWait`. */
  readonly sinceUs: number;
  readonly untilUs: number;
  readonly sleeper: Sleeper;
}

/** The reason why a job gives up: the denial of a job ahead, and its own earliest start. */
export interface Lateness {
  readonly denial: Decision;
  readonly turnUs: number;
}

interface JobInQueue extends WaitingJob {
  /** The next job in the queue. */
  readonly after: JobInQueue | undefined;
  late: Lateness | undefined;
}

export class QueueOutlook {
  readonly #queueName: string;
  #denial: Decision | undefined;
  /** Follows from the denial, and is valid only with it. */
  #forecast: Forecast | undefined;
  /** The end of the cooldown after the last forecast; see COOLDOWN_PER_WAITER_US. */
  #cooldownEndUs = 0;

  constructor(queueName: string) {
    this.#queueName = queueName;
  }

  /** The last denial; undefined once a job asks again. */
  get denial(): Decision | undefined {
    return this.#denial;
  }

  /**
   * Records the denial after which a job keeps waiting, and forecasts the turns of the jobs behind it.
   * @returns whether the head should ask again, for a job that has arrived during the call.
   */
  recordDenial(denied: JobInQueue, denial: Decision, reply: Reply): boolean {
    const { answer, askedUs, answeredUs } = reply;
    this.#denial = denial;
    this.#forecast = undefined;

    // Held units and permits may come back at any time, so they allow no forecast.
    if (denial.onlyHeld) return false;

    // If the job asks again within the cooldown, a later denial will do for the forecast.
    const dueUs = askedUs + 1_000 * denial.retryAfterMs!;
    if (dueUs < this.#cooldownEndUs) return false;

    const cost = plainCostOf(denied, this.#queueName);
    const { stepUnits, stepUs } = answer;
    this.#forecast = new Forecast({ dueUs, cost }, { stepUnits, stepUs });
    this.#forecast.add(denied, cost);

    this.#cooldownEndUs = askedUs;
    let needsNewDenial = false;
    for (let job = denied.after; job; job = job.after) {
      if (isNewerThan(job, reply)) {
        if (this.addNewcomer(job, answeredUs - askedUs) === "needs-new-denial")
          needsNewDenial = true;
      } else {
        const late = this.#addToForecast(job);
        if (late !== undefined) markLate(job, late);
      }
      this.#cooldownEndUs += COOLDOWN_PER_WAITER_US;
    }
    return needsNewDenial;
  }

  clearDenial(): void {
    this.#denial = undefined;
  }

  /** Passes a denial that ends a wait on to the equal jobs right behind. Otherwise each would ask for it in turn. */
  shareDenial(denied: JobInQueue, denial: Decision, reply: Reply): void {
    // Others can use only an exact wait for a single key. The denial of a list has `parts`.
    if (denial.onlyHeld || denial.retryAfterMs === null || denial.parts) return;

    const turnUs = reply.askedUs + 1_000 * denial.retryAfterMs;
    for (let job = denied.after; job && job.untilUs < turnUs; job = job.after) {
      if (isNewerThan(job, reply)) return;
      if (describeCostsAndLimits(job) !== describeCostsAndLimits(denied)) return;
      markLate(job, { denial, turnUs });
    }
  }

  /** Forecasts the turn of a job at the end of the queue. With "needs-new-denial", the head should ask again. */
  addNewcomer(job: JobInQueue, roundTripUs: number): "waits" | "late" | "needs-new-denial" {
    const late = this.#addToForecast(job);
    if (late === undefined) return "waits";

    const mayForecastAgain = job.sinceUs >= this.#cooldownEndUs;
    const canAwaitCall = job.untilUs - job.sinceUs > roundTripUs;
    if (mayForecastAgain && canAwaitCall) return "needs-new-denial";

    markLate(job, late);
    return "late";
  }

  /** Follows a job that leaves the queue. Unless it was late, the forecast has counted its units, and is now wrong. */
  forget(job: JobInQueue): void {
    if (!job.late) this.#forecast = undefined;
  }

  /** Continues the forecast, if there is one. Returns a result only if it finds that the job is late. */
  #addToForecast(job: JobInQueue): Lateness | undefined {
    if (!this.#denial || !this.#forecast || job.late) return undefined;

    const turnUs = this.#forecast.add(job, plainCostOf(job, this.#queueName));
    return turnUs <= job.untilUs ? undefined : { denial: this.#denial, turnUs };
  }
}

/** Returns a job's cost in a queue, for the limits without a unit. A placeholder (kept-positions.ts) has no request. */
export function plainCostOf({ requests, queueNames }: QueuedJob, queueName: string): number {
  const request = requests[queueNames.indexOf(queueName)];
  if (request === undefined) return 0;
  return typeof request.cost === "number" ? request.cost : 1;
}

function markLate(job: JobInQueue, late: Lateness): void {
  job.late = late;
  job.sleeper.wake();
}

function describeCostsAndLimits({ requests }: QueuedJob): string {
  return JSON.stringify(
    requests.map(({ cost, plan, limits, grants, billingDay }) => [
      cost,
      plan,
      limits,
      grants,
      billingDay,
    ]),
  );
}
