// Records the history of this node. Every ten seconds, its traffic and events become an interval, which is added to the
// stored steps: the sums of all nodes over ten seconds, a minute, and so on. Intervals wait in memory while that fails.
// No check waits for any of this.

import { messageOf } from "tidegate/internal/platform";
import { toMs } from "../base/dates.ts";
import type { Logger } from "../base/logger.ts";
import { inSlices } from "../base/slices.ts";
import { within } from "../base/timers.ts";
import { withoutOverlap } from "../base/without-overlap.ts";
import type { StepPage } from "../cluster/cluster.ts";
import type { ServiceTelemetry } from "../traffic/service-telemetry.ts";
import type { StoreHealth } from "../traffic/store-circuits.ts";
import type { PolicyTally } from "../traffic/tally.ts";
import { Backlog, minuteOf } from "./backlog.ts";
import { type Interval, toStoredKey, toStoredTraffic } from "./interval.ts";
import { SpanTracker } from "./span-tracker.ts";
import { addSteps, nameOf, type Step, startOf } from "./step.ts";
import { pack, unpack } from "./step-codec.ts";
import { StepWriter, type StepWriterOptions } from "./step-writer.ts";

/** Failures in a row before a warning is logged. Fewer may only be write conflicts, or the start of an outage. */
const FAILURES_BEFORE_WARNING = 3;
const TICK_MS = 1_000;
const CLOSE_TIMEOUT_MS = 2_000;
/** A store that is down must not delay the end of the process. */
const CLOSE_IN_OUTAGE_MS = 200;

export interface RecorderOptions extends StepWriterOptions {
  readonly node: string;
  /** The recorder sets `rotated`, to receive the traffic of each interval. */
  readonly telemetry: Pick<ServiceTelemetry, "tallies" | "rotated"> &
    Partial<Pick<ServiceTelemetry, "loss">>;
  readonly readiness: { check(): StoreHealth };
  readonly logger: Pick<Logger, "info" | "warn">;
}

export class Recorder {
  /** Why the last write failed; undefined if it did not. */
  failure: string | undefined;
  readonly #options: RecorderOptions;
  readonly #writer: StepWriter;
  readonly #backlog: Backlog;
  readonly #spans: SpanTracker;
  readonly #stopTicks: () => void;
  /** The start of the current interval. */
  #sinceMs: number;
  #lastRecorded = { sequence: 0, minuteMs: 0 };
  #isFlushDue = false;
  #failuresInRow = 0;

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#writer = new StepWriter(options);
    this.#backlog = new Backlog(options.timers);
    this.#sinceMs = this.#now();
    this.#spans = new SpanTracker(options.node, () => this.#now());
    this.#stopTicks = options.timers.every(TICK_MS, () => this.#tick());
    options.telemetry.rotated = (tallies) => {
      this.#endInterval(tallies);
      // All nodes rotate at the same moment. Each writes at its own next tick, so that they do not all collide.
      this.#isFlushDue = true;
    };
  }

  reloaded(): void {
    this.#spans.recordReload();
  }

  /** Returns a key as the history keeps it. */
  keyOf(key: string): string {
    return toStoredKey(key, this.#options.settings);
  }

  /** Returns the stored steps plus this node's unwritten data. If the store fails, returns only the unwritten data. */
  async read(page: StepPage, asksStore = true) {
    const { stepMs, starts } = page;
    const unwritten = await this.#findUnwritten(page);

    let packed: readonly (string | null)[] = [];
    let failure: string | undefined;
    try {
      if (asksStore)
        packed = await this.#options.store.get(starts.map((atMs) => nameOf(stepMs, atMs)));
    } catch (error) {
      failure = messageOf(error);
    }

    const steps: Step[] = [];
    for (const [index, atMs] of starts.entries()) {
      const stored = await unpack(packed[index] ?? null);
      const intervals = unwritten.filter(({ sinceMs }) => startOf(sinceMs, stepMs) === atMs);
      steps.push(await this.#addUnwritten(stored, intervals));
    }
    return { steps, failure };
  }

  /** Like read(), for a peer. */
  async readPacked(page: StepPage): Promise<string[]> {
    const { steps, failure } = await this.read(page);
    if (failure !== undefined) throw new Error(failure);

    const packed: string[] = [];
    for (const [index, step] of steps.entries()) {
      packed.push(await pack(step, this.#options.timers, page.starts[index]));
    }
    return packed;
  }

  /** Returns why no node can add steps at the moment. A node that writes nothing itself would not notice. */
  async findShortage(): Promise<string | undefined> {
    return this.#options.store.requireRoom?.().then(() => undefined, messageOf);
  }

  /** Writes the waiting intervals. Never rejects. */
  readonly flush = withoutOverlap(async () => {
    try {
      await this.#backlog.drain((interval) => this.#writer.write(interval));
      this.#recordSuccess();
    } catch (error) {
      this.#recordFailure(error);
    }
  });

  /** Records the last interval and the stop of the node, and tries to write them. */
  async close(timeoutMs = CLOSE_TIMEOUT_MS): Promise<void> {
    const { telemetry, timers } = this.#options;
    this.#stopTicks();
    this.#spans.recordLoss(telemetry.loss);
    const sinceMs = this.#sinceMs;
    const tallies = await inSlices(telemetry.tallies(), timers);
    telemetry.rotated = undefined;

    const wasInOutage = this.#spans.isInOutage;
    // Collecting the tallies takes several ticks. If a rotation fell among them, it has recorded that traffic already.
    const hasRotated = sinceMs !== this.#sinceMs;
    this.#spans.endAll();
    this.#endInterval(hasRotated ? [] : tallies);

    await this.#flushLast({ timeoutMs, wasInOutage });
  }

  /** Writes the backlog, but waits only briefly for a store that is down. */
  async #flushLast({
    timeoutMs,
    wasInOutage,
  }: {
    timeoutMs: number;
    wasInOutage: boolean;
  }): Promise<void> {
    const { timers, logger } = this.#options;
    const repliesBefore = this.#writer.replies;
    // The first call may join a flush in flight, which may miss the last interval.
    const flushed = this.flush().then(this.flush);
    if (wasInOutage) {
      await within(CLOSE_IN_OUTAGE_MS, timers, flushed);
      // A process that is short of CPU may see a false outage. So keep waiting if the store has answered meanwhile.
      const isStoreSilent = this.#writer.replies === repliesBefore;
      if (isStoreSilent) return;
    }

    await within(timeoutMs, timers, flushed);
    if (this.#backlog.intervals.length > 0) {
      logger.warn(
        { reason: this.failure },
        "the last requests of this process may be missing from the history",
      );
    }
  }

  #tick(): void {
    this.#spans.recordLoss(this.#options.telemetry.loss);
    this.#spans.recordHealth(this.#options.readiness.check());
    if (this.#isFlushDue) {
      this.#isFlushDue = false;
      this.flush();
    }
  }

  #endInterval(tallies: readonly PolicyTally[]): void {
    const interval = this.#currentInterval(tallies);
    this.#spans.dropEnded();
    this.#sinceMs = this.#now();

    // An idle node writes only once a minute, which shows that it is alive.
    const isIdle = tallies.length === 0 && !interval.spans.some(({ isOver }) => isOver);
    const minuteMs = minuteOf(interval);
    if (isIdle && minuteMs === this.#lastRecorded.minuteMs) return;

    this.#lastRecorded = { sequence: interval.sequence, minuteMs };
    this.#backlog.add(interval, this.#now());
  }

  #currentInterval(tallies: readonly PolicyTally[]): Interval {
    return {
      sequence: this.#lastRecorded.sequence + 1,
      sinceMs: this.#sinceMs,
      spans: this.#spans.extendToNow(),
      traffic: toStoredTraffic(tallies, this.#sinceMs, this.#options),
    };
  }

  /** Returns the waiting intervals and the current one, as far as they belong to the steps of a page. */
  async #findUnwritten({ stepMs, starts }: StepPage): Promise<Interval[]> {
    const { telemetry, timers } = this.#options;
    const isOnPage = (ms: number) => starts.includes(startOf(ms, stepMs));
    const sinceMs = this.#sinceMs;
    const tallies = isOnPage(sinceMs) ? await inSlices(telemetry.tallies(), timers) : undefined;

    const intervals = this.#backlog.intervals.filter((interval) => isOnPage(interval.sinceMs));
    // After a rotation, these tallies are in the backlog already.
    const hasRotated = sinceMs !== this.#sinceMs;
    if (tallies !== undefined && !hasRotated) intervals.push(this.#currentInterval(tallies));
    return intervals;
  }

  async #addUnwritten(stored: Step, intervals: readonly Interval[]): Promise<Step> {
    const missing: Step[] = [];
    for (const interval of intervals) {
      if (!this.#writer.isWritten(interval, stored))
        missing.push(await this.#writer.toStep(interval));
    }
    return missing.length === 0
      ? stored
      : inSlices(addSteps([stored, ...missing]), this.#options.timers);
  }

  #recordSuccess(): void {
    if (this.#failuresInRow >= FAILURES_BEFORE_WARNING) {
      this.#options.logger.info({}, "writing the history works again");
    }
    this.#failuresInRow = 0;
    this.failure = undefined;
  }

  #recordFailure(error: unknown): void {
    this.failure = messageOf(error);
    // An outage is logged elsewhere.
    if (this.#spans.isInOutage) return;

    this.#failuresInRow += 1;
    if (this.#failuresInRow === FAILURES_BEFORE_WARNING) {
      const message = "cannot write the history; buffering up to a day of it in memory";
      this.#options.logger.warn({ reason: this.failure }, message);
    }
  }

  #now(): number {
    return toMs(this.#options.timers.timestamp());
  }
}
