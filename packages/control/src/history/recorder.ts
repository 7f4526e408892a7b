// Records the history of this node. Every ten seconds, its traffic and events become a part, which is added to the
// stored steps. Parts wait in memory while that fails. No check waits for any of this.

import { createHmac } from "node:crypto";
import { countedKey } from "tidegate/internal/options";
import { messageOf } from "tidegate/internal/platform";
import { toMs } from "../base/dates.ts";
import type { Logger } from "../base/logger.ts";
import { drawBytes } from "../base/random.ts";
import { inSlices, mapSteps, type Timers, within } from "../base/timers.ts";
import { withoutOverlap } from "../base/without-overlap.ts";
import type { StepPage, StepStore } from "../cluster/cluster.ts";
import type { ServiceTelemetry } from "../traffic/service-telemetry.ts";
import { hasOutage, type StoreHealth } from "../traffic/store-circuits.ts";
import { type PolicyTally, TALLY_KEYS, trimKeys } from "../traffic/tally.ts";
import {
  addSteps,
  contains,
  EMPTY,
  expiryOf,
  FINE_TIER,
  MINUTE_MS,
  nameOf,
  pack,
  type Span,
  type Step,
  startOf,
  TIERS,
  unpack,
} from "./step.ts";

/** Enough for one day, because waiting parts of the same minute are merged once their fine steps have expired. */
const MAX_PARTS = 1_440 + FINE_TIER.keepMs / FINE_TIER.stepMs;
/** After so many conflicts with other nodes, a part waits for the next ten seconds. */
const MAX_TRIES = 16;
/** Failures in a row before a warning is logged. Fewer may only be write conflicts, or the start of an outage. */
const LOGGED_FAILURES = 3;
const WATCH_MS = 1_000;
const CLOSE_MS = 2_000;
const MAX_REASON = 200;

interface HistoryPart {
  readonly number: number;
  /** The start of its ten seconds, which decides the steps that it belongs to. */
  readonly sinceMs: number;
  /** A step with the tallies. It is packed if it must wait behind another part. */
  readonly traffic: Promise<Step | string>;
  /** The spans stay unpacked, so that an outage can still be marked as over while the part waits. */
  readonly spans: readonly Span[];
  /** The store may have the part, so it must not change. */
  isSent?: true;
}

export interface RecorderSettings {
  /** In milliseconds. */
  readonly keep: number;
  readonly keys: "plain" | "hashed" | "off";
  readonly secret?: string | undefined;
}

export interface RecorderOptions {
  readonly node: string;
  readonly settings: RecorderSettings;
  readonly store: StepStore;
  readonly telemetry: Pick<ServiceTelemetry, "tallies" | "rotated"> &
    Partial<Pick<ServiceTelemetry, "loss">>;
  readonly readiness: { check(): StoreHealth };
  readonly timers: Timers;
  readonly logger: Pick<Logger, "info" | "warn">;
}

export class Recorder {
  /** Why the last write failed; undefined if it did not. */
  failure: string | undefined;
  readonly #options: RecorderOptions;
  readonly #writer = drawBytes(6).toString("base64");
  readonly #stopWatching: () => void;
  readonly #parts: HistoryPart[] = [];
  #number = 0;
  /** Consecutive failed writes. */
  #failures = 0;
  #reads = 0;
  #lastMinuteMs = 0;
  #isWriteDue = false;
  /** The start of the current ten seconds. */
  #sinceMs: number;
  /** The spans that are still open, or have ended since `#sinceMs`. */
  #spans: Span[] = [];
  #recordedLoss: ServiceTelemetry["loss"];

  constructor(options: RecorderOptions) {
    this.#options = options;
    this.#sinceMs = this.#now();
    this.#begin("node");
    this.#stopWatching = options.timers.every(WATCH_MS, () => this.#watch());
    options.telemetry.rotated = (tallies) => {
      this.#record(tallies);
      // All nodes rotate at the same moment. Each writes at its own next tick, so that they do not all collide.
      this.#isWriteDue = true;
    };
  }

  reloaded(): void {
    this.#begin("reload").isOver = true;
  }

  /** Returns a key as the history keeps it. */
  keyOf(key: string): string {
    const { keys, secret } = this.#options.settings;
    if (keys !== "hashed") return countedKey(key);
    return `hash:${createHmac("sha256", secret!).update(countedKey(key)).digest("hex").slice(0, 16)}`;
  }

  /** Returns the stored steps plus this node's unwritten data. If the store fails, returns only the unwritten data. */
  async read({ stepMs, starts }: StepPage, asksStore = true) {
    const { store, telemetry, timers } = this.#options;
    const isAsked = (ms: number) => starts.includes(startOf(ms, stepMs));
    const sinceMs = this.#sinceMs;
    const tallies = isAsked(sinceMs) && (await inSlices(telemetry.tallies(), timers));
    const parts = this.#parts.filter((part) => isAsked(part.sinceMs));
    // After a rotation, these tallies are in a part already.
    if (tallies && sinceMs === this.#sinceMs) parts.push(this.#buildPart(tallies));
    let failure: string | undefined;
    const names = starts.map((atMs) => nameOf(stepMs, atMs));
    const packed = await (asksStore ? store.get(names) : Promise.resolve([])).catch((error) => {
      failure = messageOf(error);
      return [];
    });
    const steps: Step[] = [];
    for (const [index, atMs] of starts.entries()) {
      const stored = await unpack(packed[index] ?? null);
      const all = [stored];
      for (const part of parts) {
        if (startOf(part.sinceMs, stepMs) === atMs && !this.#isIn(stored, part))
          all.push(await this.#buildStep(part));
      }
      steps.push(all.length === 1 ? stored : await inSlices(addSteps(all), timers));
    }
    return { steps, failure };
  }

  /** Returns why no node can add steps at the moment. A node that writes nothing itself would not notice. */
  async findShortage(): Promise<string | undefined> {
    return this.#options.store.requireRoom?.().then(() => undefined, messageOf);
  }

  /** Like read(), for a peer. */
  async readPacked(page: StepPage): Promise<string[]> {
    const { steps, failure } = await this.read(page);
    if (failure !== undefined) throw new Error(failure);
    const packed: string[] = [];
    for (const [index, step] of steps.entries())
      packed.push(await pack(step, this.#options.timers, page.starts[index]));
    return packed;
  }

  /** Writes the waiting parts. Never rejects. */
  readonly flush = withoutOverlap(async () => {
    const { logger } = this.#options;
    try {
      for (let part = this.#parts[0]; part !== undefined; part = this.#parts[0]) {
        part.isSent = true;
        const step = await this.#buildStep(part);
        const packed = await pack(step, this.#options.timers);
        for (const { stepMs } of TIERS)
          await this.#write(stepMs, startOf(part.sinceMs, stepMs), step, packed);
        if (this.#parts[0] === part) this.#parts.shift();
      }
      if (this.#failures >= LOGGED_FAILURES) logger.info({}, "writing the history works again");
      this.#failures = 0;
      this.failure = undefined;
    } catch (error) {
      this.failure = messageOf(error);
      // An outage is logged elsewhere.
      if (this.#outage() !== undefined) return;
      this.#failures += 1;
      if (this.#failures !== LOGGED_FAILURES) return;
      logger.warn(
        { reason: this.failure },
        "cannot write the history; buffering up to a day of it in memory",
      );
    }
  });

  async close(waitMs = CLOSE_MS): Promise<void> {
    const { telemetry, timers, logger } = this.#options;
    this.#stopWatching();
    this.#watchLoss();
    const sinceMs = this.#sinceMs;
    const tallies = await inSlices(telemetry.tallies(), timers);
    telemetry.rotated = undefined;
    const isDown = this.#outage() !== undefined;
    for (const span of this.#spans)
      if (!span.isOver) Object.assign(span, { seenMs: this.#now(), isOver: true });
    this.#record(sinceMs === this.#sinceMs ? tallies : []);
    // A store that is down must not delay the end of the process. A flush in flight may miss the last part.
    const reads = this.#reads;
    const flushed = this.flush().then(this.flush);
    if (isDown) await within(CLOSE_MS / 10, timers, flushed);
    // Keep waiting if the store has answered meanwhile: a process that is short of CPU may see a false outage.
    if (isDown && reads === this.#reads) return;
    await within(waitMs, timers, flushed);
    if (this.#parts.length > 0)
      logger.warn(
        { reason: this.failure },
        "the last requests of this process may be missing from the history",
      );
  }

  #record(tallies: readonly PolicyTally[]): void {
    const part = this.#buildPart(tallies);
    const hasEnded = this.#spans.some((span) => span.isOver);
    this.#spans = this.#spans.filter((span) => !span.isOver);
    this.#sinceMs = this.#now();
    // An idle node writes once a minute, which shows that it is alive.
    if (tallies.length === 0 && !hasEnded && minuteOf(part) === this.#lastMinuteMs) return;
    this.#lastMinuteMs = minuteOf(part);
    this.#number = part.number;

    this.#parts.push(this.#parts.length === 0 ? part : this.#packParts([part]));
    this.#mergeOldParts();
    if (this.#parts.length > MAX_PARTS) this.#parts.shift();
  }

  /**
   * Merges waiting parts of the same minute, to bound the memory in a long outage. Recent parts stay apart, or the
   * traffic of a minute would appear as a peak in one fine step.
   */
  #mergeOldParts(): void {
    const parts = this.#parts;
    const expiredMs = this.#now() - FINE_TIER.keepMs - FINE_TIER.stepMs;
    for (let index = parts.length - 1; index > 0; index -= 1) {
      const earlier = parts[index - 1]!;
      const later = parts[index]!;
      if (later.sinceMs <= expiredMs && !earlier.isSent && minuteOf(earlier) === minuteOf(later)) {
        parts.splice(index - 1, 2, this.#packParts([earlier, later]));
      }
    }
  }

  #buildPart(tallies: readonly PolicyTally[]): HistoryPart {
    const { settings, timers } = this.#options;
    const sinceMs = this.#sinceMs;
    for (const span of this.#spans) if (!span.isOver) span.seenMs = this.#now();
    const steps = mapSteps(tallies, (tally) => ({
      ...tally,
      keys: (settings.keys === "off" ? [] : trimKeys(tally, TALLY_KEYS).keys).map((keyTally) => ({
        ...keyTally,
        key: this.keyOf(keyTally.key),
        sinceMs: keyTally.denials && sinceMs,
      })),
    }));
    return {
      number: this.#number + 1,
      sinceMs,
      traffic: inSlices(steps, timers).then((kept) => ({ ...EMPTY, tallies: kept })),
      spans: [...this.#spans],
    };
  }

  /** Joins parts of one minute into a packed one. */
  #packParts(parts: readonly HistoryPart[]): HistoryPart {
    const traffic = Promise.all(parts.map(trafficOf)).then((steps) => this.#packSum(steps));
    return { ...parts.at(-1)!, spans: [...new Set(parts.flatMap((part) => part.spans))], traffic };
  }

  async #packSum(steps: readonly Step[], startMs?: number): Promise<string> {
    const { timers } = this.#options;
    return pack(await inSlices(addSteps(steps), timers), timers, startMs);
  }

  async #buildStep(part: HistoryPart): Promise<Step> {
    return {
      ...(await trafficOf(part)),
      spans: part.spans,
      writers: [[this.#writer, part.number]],
    };
  }

  #isIn(step: Step, { number }: HistoryPart): boolean {
    return contains(step, [this.#writer, number]);
  }

  async #write(stepMs: number, startMs: number, step: Step, packed: string): Promise<void> {
    const name = nameOf(stepMs, startMs);
    const { store, settings } = this.#options;
    const ttlMs = expiryOf(name, settings.keep) - this.#now();
    if (ttlMs <= 0) return;
    let isWritten = false;
    for (let tries = 0; tries < MAX_TRIES; tries += 1) {
      const [before = null] = await store.get([name]);
      this.#reads += 1;
      const stored = await unpack(before);
      isWritten = contains(stored, step.writers[0]!);
      if (stored.isNewer || (isWritten && !before!.includes("\n"))) return;
      const after = await this.#packSum(isWritten ? [stored] : [stored, step], startMs);
      if (await store.swap(name, { before, after, part: isWritten ? "" : packed, ttlMs })) return;
    }
    if (!isWritten) throw new Error("other nodes were writing at the same time");
  }

  #watch(): void {
    this.#watchLoss();
    const readiness = this.#options.readiness.check();
    const isDown = hasOutage(readiness);
    const outage = this.#outage();
    if (outage !== undefined) Object.assign(outage, { seenMs: this.#now(), isOver: !isDown });
    else if (isDown) this.#begin("outage", readiness.reason?.slice(0, MAX_REASON));

    if (this.#isWriteDue) {
      this.#isWriteDue = false;
      this.flush();
    }
  }

  #watchLoss(): void {
    const { loss } = this.#options.telemetry;
    if (loss !== this.#recordedLoss) this.#begin("loss", loss?.reason).isOver = true;
    this.#recordedLoss = loss;
  }

  #outage(): Span | undefined {
    return this.#spans.find(({ kind, isOver }) => kind === "outage" && !isOver);
  }

  #begin(kind: Span["kind"], reason?: string): Span {
    const atMs = this.#now();
    const span = { kind, node: this.#options.node, atMs, reason, seenMs: atMs, isOver: false };
    this.#spans.push(span);
    return span;
  }

  #now(): number {
    return toMs(this.#options.timers.timestamp());
  }
}

const minuteOf = (part: HistoryPart) => startOf(part.sinceMs, MINUTE_MS);

async function trafficOf(part: HistoryPart): Promise<Step> {
  const traffic = await part.traffic;
  return typeof traffic === "string" ? unpack(traffic) : traffic;
}
