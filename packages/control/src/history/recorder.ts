// Records the history of this node. Every ten seconds, its traffic and events become an interval, which is added to the
// stored steps: the sums of all nodes over ten seconds, a minute, and so on. Intervals wait in memory while that fails.
// No check waits for any of this.

import { messageOf } from "tidegate/internal/platform";
import type { Logger } from "../base/logger.ts";
import type { StepPage } from "../cluster/step-store.ts";
import type { ServiceTelemetry } from "../traffic/service-telemetry.ts";
import type { StoreHealth } from "../traffic/store-circuits.ts";
import { CurrentInterval } from "./current-interval.ts";
import { Flusher } from "./flusher.ts";
import { toStoredKey } from "./interval.ts";
import { pack } from "./step-codec.ts";
import { type ReadSteps, readSteps } from "./step-reader.ts";
import { StepWriter, type StepWriterOptions } from "./step-writer.ts";
import { UnwrittenIntervals } from "./unwritten-intervals.ts";

const TICK_MS = 1_000;
const CLOSE_TIMEOUT_MS = 2_000;

export interface RecorderOptions extends StepWriterOptions {
  readonly node: string;
  readonly telemetry: Pick<ServiceTelemetry, "tallies" | "onRotation"> &
    Partial<Pick<ServiceTelemetry, "loss">>;
  readonly readiness: { check(): StoreHealth };
  readonly logger: Pick<Logger, "info" | "warn">;
}

export class Recorder {
  /** Writes the waiting intervals. Never rejects. */
  readonly flush: () => Promise<void>;
  readonly #options: RecorderOptions;
  readonly #writer: StepWriter;
  readonly #unwritten: UnwrittenIntervals;
  readonly #current: CurrentInterval;
  readonly #flusher: Flusher;
  readonly #stopTicks: () => void;
  readonly #stopRotations: () => void;
  #isFlushDue = false;

  constructor(options: RecorderOptions) {
    const { telemetry, timers, logger } = options;
    const writer = new StepWriter(options);
    const unwritten = new UnwrittenIntervals(timers);
    const current = new CurrentInterval(unwritten, options);
    const isInOutage = () => current.spans.isInOutage;

    this.#options = options;
    this.#writer = writer;
    this.#unwritten = unwritten;
    this.#current = current;
    this.#flusher = new Flusher({ unwritten, writer, isInOutage, timers, logger });
    this.flush = this.#flusher.flush;

    this.#stopTicks = timers.every(TICK_MS, () => this.#tick());
    this.#stopRotations = telemetry.onRotation((tallies) => {
      current.end(tallies);
      // All nodes rotate at the same moment. Each writes at its own next tick, so that they do not all collide.
      this.#isFlushDue = true;
    });
  }

  /** Why the last write failed; undefined if it did not. */
  get failure(): string | undefined {
    return this.#flusher.failure;
  }

  /** Records a reload of the configuration. */
  reloaded(): void {
    this.#current.spans.recordReload();
  }

  /** Returns a key as the history keeps it. */
  keyOf(key: string): string {
    return toStoredKey(key, this.#options.settings);
  }

  /**
   * Returns the stored steps plus this node's unwritten data. If the store fails, returns only the unwritten data.
   * @param asksStore false to skip the store, and get only the unwritten data.
   */
  read(page: StepPage, asksStore = true): Promise<ReadSteps> {
    const { store, timers } = this.#options;
    const sources = { unwritten: this.#unwritten, current: this.#current, writer: this.#writer };
    return readSteps({ ...sources, store, timers }, page, { asksStore });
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
    try {
      await this.#options.store.requireRoom?.();
      return undefined;
    } catch (error) {
      return messageOf(error);
    }
  }

  /** Records the last interval and the stop of the node, and tries to write them. */
  async close(timeoutMs = CLOSE_TIMEOUT_MS): Promise<void> {
    const { spans } = this.#current;
    this.#stopTicks();
    spans.recordLoss(this.#options.telemetry.loss);

    // The collection takes several slices. A rotation may come meanwhile, and must still be recorded.
    const tallies = await this.#current.collectTallies();
    this.#stopRotations();

    // The last write must know of an outage, and ending the spans erases that.
    const wasInOutage = spans.isInOutage;
    spans.endAll();
    this.#current.end(tallies ?? []);
    await this.#flusher.flushLast(timeoutMs, { wasInOutage });
  }

  #tick(): void {
    const { spans } = this.#current;
    spans.recordLoss(this.#options.telemetry.loss);
    spans.recordHealth(this.#options.readiness.check());

    if (this.#isFlushDue) {
      this.#isFlushDue = false;
      this.flush();
    }
  }
}
