// Writes the ten-second intervals that wait in a node's memory, to the stored history. An interval whose
// write fails stays for the next flush.

import { messageOf } from "tidegate/internal/platform";
import type { Logger } from "../base/logger.ts";
import { type Timers, within } from "../base/timers.ts";
import { withoutOverlap } from "../base/without-overlap.ts";
import type { StepWriter } from "./step-writer.ts";
import type { UnwrittenIntervals } from "./unwritten-intervals.ts";

/** Failures in a row before a warning is logged. Fewer may only be write conflicts, or the start of an outage. */
const FAILURES_BEFORE_WARNING = 3;
/** A store that is down must not delay the end of the process. */
const CLOSE_IN_OUTAGE_MS = 200;

interface FlusherOptions {
  readonly unwritten: UnwrittenIntervals;
  readonly writer: StepWriter;
  /** Whether the node knows that its store is down. */
  readonly isInOutage: () => boolean;
  readonly timers: Timers;
  readonly logger: Pick<Logger, "info" | "warn">;
}

export class Flusher {
  readonly #options: FlusherOptions;
  #failure: string | undefined;
  #failuresInRow = 0;

  constructor(options: FlusherOptions) {
    this.#options = options;
  }

  /** Why the last flush failed; undefined if it did not. */
  get failure(): string | undefined {
    return this.#failure;
  }

  /** Writes the intervals, or joins the flush in flight. Never rejects. */
  readonly flush = withoutOverlap(async () => {
    const { unwritten, writer } = this.#options;
    try {
      await unwritten.drain((interval) => writer.write(interval));
      this.#recordSuccess();
    } catch (error) {
      this.#recordFailure(error);
    }
  });

  /** Writes the intervals before the process ends. In an outage, it waits only briefly for a sign of life. */
  async flushLast(timeoutMs: number, { wasInOutage }: { wasInOutage: boolean }): Promise<void> {
    const { unwritten, writer, timers, logger } = this.#options;
    const repliesBefore = writer.replies;
    // The first call may join a flush in flight, which may miss the last interval.
    const flushed = this.flush().then(this.flush);

    if (wasInOutage) {
      await within(CLOSE_IN_OUTAGE_MS, timers, flushed);
      // A process that is short of CPU may see a false outage. So keep waiting if the store has answered meanwhile.
      const isStoreSilent = writer.replies === repliesBefore;
      if (isStoreSilent) return;
    }

    await within(timeoutMs, timers, flushed);
    if (unwritten.intervals.length > 0) {
      const message = "the last requests of this process may be missing from the history";
      logger.warn({ reason: this.#failure }, message);
    }
  }

  #recordSuccess(): void {
    if (this.#failuresInRow >= FAILURES_BEFORE_WARNING) {
      this.#options.logger.info({}, "writing the history works again");
    }
    this.#failuresInRow = 0;
    this.#failure = undefined;
  }

  #recordFailure(error: unknown): void {
    this.#failure = messageOf(error);
    // An outage is logged elsewhere.
    if (this.#options.isInOutage()) return;

    this.#failuresInRow += 1;
    if (this.#failuresInRow === FAILURES_BEFORE_WARNING) {
      const message = "cannot write the history; buffering up to a day of it in memory";
      this.#options.logger.warn({ reason: this.#failure }, message);
    }
  }
}
