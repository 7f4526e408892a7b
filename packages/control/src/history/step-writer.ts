// Adds the intervals of this process to the stored steps, by compare and swap, because other nodes write to the same
// steps. Each step names the last interval that it has from each process, so a repeated write adds nothing.
//
// Many nodes write at the same moment, so a lost swap need not be repeated: the store may append the interval to the
// step, as a separate line. Readers add up the lines. From time to time, the store asks a writer to merge them.

import { toMs } from "../base/dates.ts";
import { drawBytes } from "../base/random.ts";
import type { Timers } from "../base/timers.ts";
import type { StepStore } from "../cluster/step-store.ts";
import { type Interval, type RecorderSettings, unpackTraffic } from "./interval.ts";
import { contains, expiryOf, nameOf, type Step, startOf, TIERS } from "./step.ts";
import { hasAppendedLines, pack, packSum, unpack } from "./step-codec.ts";

/** After so many conflicts with other nodes, a write fails, and is repeated with the next interval. */
const MAX_ATTEMPTS = 16;
/** A merge adds no data, so the store has no line to append if the swap is lost. */
const NOTHING_TO_APPEND = "";

export interface StepWriterOptions {
  readonly settings: RecorderSettings;
  readonly store: StepStore;
  readonly timers: Timers;
}

/** An interval in the forms that a write needs. */
interface Addition {
  readonly interval: Interval;
  readonly step: Step;
  readonly packed: string;
}

/** A stored step. */
interface Destination {
  readonly name: string;
  readonly startMs: number;
  readonly ttlMs: number;
}

/** In a conflict, another node has written first: while this one added its interval, or merged the step's lines. */
type Outcome = "done" | "add-conflict" | "merge-conflict";

export class StepWriter {
  /** The number of replies from the store. It shows whether a slow write makes progress. */
  replies = 0;
  readonly #options: StepWriterOptions;
  readonly #id = drawBytes(6).toString("base64");

  constructor(options: StepWriterOptions) {
    this.#options = options;
  }

  /** Adds an interval to one step of each length. */
  async write(interval: Interval): Promise<void> {
    const step = await this.toStep(interval);
    const packed = await pack(step, this.#options.timers);
    for (const { stepMs } of TIERS) await this.#addToStep(stepMs, { interval, step, packed });
  }

  /** Returns a step that has only this interval. */
  async toStep(interval: Interval): Promise<Step> {
    const traffic = await unpackTraffic(interval);
    return { ...traffic, spans: interval.spans, writers: [[this.#id, interval.sequence]] };
  }

  isWritten(interval: Interval, stored: Step): boolean {
    return contains(stored, [this.#id, interval.sequence]);
  }

  async #addToStep(stepMs: number, addition: Addition): Promise<void> {
    const { settings, timers } = this.#options;
    const startMs = startOf(addition.interval.sinceMs, stepMs);
    const name = nameOf(stepMs, startMs);
    const ttlMs = expiryOf(name, settings.keep) - toMs(timers.timestamp());
    if (ttlMs <= 0) return;

    for (let attempt = 1; attempt <= MAX_ATTEMPTS; attempt += 1) {
      const outcome = await this.#tryAdd({ name, startMs, ttlMs }, addition);
      if (outcome === "done") return;
      // A step whose lines are not merged is still correct, so that conflict is no failure.
      if (attempt === MAX_ATTEMPTS && outcome === "add-conflict") {
        throw new Error("other nodes were writing at the same time");
      }
    }
  }

  async #tryAdd(
    { name, startMs, ttlMs }: Destination,
    { interval, step, packed }: Addition,
  ): Promise<Outcome> {
    const { store, timers } = this.#options;
    const [before = null] = await store.get([name]);
    this.replies += 1;
    const stored = await unpack(before);
    // A newer release has written this step. Replacing it would lose its data, so this interval is left out.
    if (stored.isNewer) return "done";

    if (!this.isWritten(interval, stored)) {
      const after = await packSum([stored, step], timers, startMs);
      const isSwapped = await store.swap(name, { before, after, part: packed, ttlMs });
      return isSwapped ? "done" : "add-conflict";
    }

    // After a lost swap, the store may have appended the interval as a line. Then only the merge remains to be done.
    if (!hasAppendedLines(before)) return "done";
    const after = await packSum([stored], timers, startMs);
    const isSwapped = await store.swap(name, { before, after, part: NOTHING_TO_APPEND, ttlMs });
    return isSwapped ? "done" : "merge-conflict";
  }
}
