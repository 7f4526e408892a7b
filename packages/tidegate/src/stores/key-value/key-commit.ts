// Decides the waiting calls of one key, with optimistic concurrency control:
//
//   read the value ──► run the calls on it ──► write it, if it is unchanged ──► answer the calls
//        ▲                                           │
//        └──────── another process wrote first ──────┘
//
// A guess may replace the first read. Calls that arrive during a read join the batch. A process that keeps losing
// makes the others wait; see key-gates.ts.

import {
  copyAsNotRun,
  isUnavailable,
  OVERLOADED,
  OVERLOADED_AFTER_SENDING,
  wasNotRun,
} from "../../errors.ts";
import type { SteadyClock } from "../../ports/clock.ts";
import type { CountFeed } from "../../ports/count-feed.ts";
import { RowBatch } from "../rows/row-batch.ts";
import {
  answerCall,
  isRecordRow,
  NO_ROW,
  type RowChange,
  type RowResult,
} from "../rows/row-calls.ts";
import { type CallWaits, rejectWhere, type WaitingCall } from "./call-waits.ts";
import type { Contention } from "./contention.ts";
import type { Entry } from "./database.ts";
import type { DatabaseClient } from "./database-client.ts";
import type { EntryGuesses } from "./entry-guesses.ts";
import type { KeyClocks } from "./key-clocks.ts";
import { type Gate, type KeyGates, measureClosedUs } from "./key-gates.ts";
import type { KeyQueue } from "./key-queue.ts";
import { MovedRecords } from "./moved-records.ts";
import { KEPT_RECORD_BYTES, type OwnRecords, omitOwnDenials } from "./own-records.ts";
import type { SlownessWatch } from "./slowness-watch.ts";
import type { StoreWarnings } from "./store-warnings.ts";
import { decodeValue, encodeValue, isLive, type StoredValue } from "./stored-value.ts";
import type { WriteStamps } from "./write-stamps.ts";

/** All commits of a store share one context. */
export interface CommitContext {
  readonly database: DatabaseClient;
  readonly clock: SteadyClock;
  readonly keyClocks: KeyClocks;
  readonly guesses: EntryGuesses;
  readonly gates: KeyGates;
  readonly stamps: WriteStamps;
  readonly ownRecords: OwnRecords;
  readonly contention: Contention;
  readonly waits: CallWaits;
  readonly slowness: SlownessWatch;
  readonly warnings: StoreWarnings;
  readonly maxValueBytes: number;
  readonly counts: CountFeed;
}

/** The result of running the batch on one entry. It has no `write` if the calls have changed nothing. */
interface Plan {
  readonly results: readonly RowResult[];
  readonly write?: Write;
}

interface Write {
  readonly value: string;
  readonly ttlSeconds: number;
  readonly stamp: string;
  /** The key's time at this write, and at the previous one. */
  readonly at: number;
  readonly previousAt: number;
  /** The records that it drops. See own-records.ts. */
  readonly ended: readonly RowChange[];
}

/** A value, with the moved records that the batch needs. */
interface Snapshot {
  readonly stored: StoredValue;
  readonly loaded: readonly RowChange[];
}

/** An answer counts as one of a busy database if a call has used up this share of its timeout by then. */
const SLOW_SHARE = 1 / 4;
/** Under overload, a call that began later than this would only waste a read, and so would every call after it. */
const LATEST_START_SHARE = 1 / 2;

export class KeyCommit {
  readonly #context: CommitContext;
  readonly #queue: KeyQueue;
  readonly #records: MovedRecords;
  #batch: WaitingCall[] = [];
  /** The batch before it has lost any call. */
  #firstBatch: readonly WaitingCall[] = [];
  /** The duration of the last read. */
  #readUs = 0;
  /** The calls of the last write, until it is certain that the database lacks it. */
  #unconfirmed: readonly WaitingCall[] = [];
  /** The last write that the database has refused. It may have arrived all the same; see write-stamps.ts. */
  #refused: (Required<Plan> & { readonly expected: Entry | undefined }) | undefined;

  constructor(queue: KeyQueue, context: CommitContext) {
    this.#context = context;
    this.#queue = queue;
    this.#records = new MovedRecords(context.database, context.ownRecords);
  }

  /**
   * Answers a batch from the front of the queue, and returns whether the database has decided it. It never rejects,
   * because an error goes to the calls of the batch.
   */
  async run(): Promise<boolean> {
    const { waits, counts } = this.#context;
    const isTooLateToStart = (waiting: WaitingCall) =>
      waits.usedShare(waiting) > LATEST_START_SHARE;
    this.#firstBatch = this.#queue.fillBatch([]);
    this.#batch = rejectWhere(this.#firstBatch, isTooLateToStart);
    if (this.#batch.length === 0) return false;

    try {
      const results = (await this.#commitOnGuess()) ?? (await this.#commitOnRead());
      for (const [index, queued] of this.#batch.entries())
        answerCall(queued, results[index]!, counts);
      return true;
    } catch (error) {
      // A copy of the error of overload, or of a damaged key, would count as an outage of the whole store.
      const isOutage = isUnavailable(error) && error !== OVERLOADED && !wasNotRun(error);
      const notRun = isOutage ? copyAsNotRun(error) : error;
      const mayHaveRun = error === OVERLOADED ? OVERLOADED_AFTER_SENDING : error;
      for (const queued of this.#batch) {
        queued.reject(this.#unconfirmed.includes(queued) ? mayHaveRun : notRun);
      }
      // If the key hangs while others are busy, calls that were handed back would return until their deadline.
      const hasTimedOut = (waiting: WaitingCall) => waits.usedShare(waiting) > 1;
      this.#queue.putBack(rejectWhere(this.#queue.takeAll(), hasTimedOut, notRun));
      return false;
    }
  }

  /** Records that calls still wait after an answer, unless the database is simply too slow for their timeout. */
  recordWait(startedAt: number): void {
    const { waits, contention } = this.#context;
    if (!waits.isDatabaseTooSlow(this.#firstBatch)) contention.recordWait(startedAt);
  }

  /** Returns undefined unless a write has confirmed the guess. */
  async #commitOnGuess(): Promise<readonly RowResult[] | undefined> {
    const { guesses, gates, database, clock } = this.#context;
    // A write cannot be repeated, so a connection that may be dead gets a read first.
    const guess = database.connecting === undefined ? guesses.guess(this.#queue.key) : undefined;
    if (guess === undefined || gates.isDue(this.#queue.key)) return undefined;

    const startedAt = clock.steady();
    const { results, write } = await this.#plan(guess.entry);
    if (write === undefined) return undefined;

    const isWritten = await this.#write({ results, write }, guess.entry, startedAt);
    if (!isWritten) return undefined;

    guesses.recordRightGuess();
    return results;
  }

  async #commitOnRead(): Promise<readonly RowResult[]> {
    const { gates, contention, clock } = this.#context;
    const { key } = this.#queue;

    while (true) {
      const startedAt = clock.steady();
      const beforeRead = new Set(this.#batch);
      const { entry, gate } = await this.#read();
      this.#readUs = clock.steady() - startedAt;

      const refused = this.#refused;
      this.#refused = undefined;
      if (refused !== undefined) {
        if (decodeValue(entry?.value).stamps.includes(refused.write.stamp)) {
          this.#recordWritten(refused.write, startedAt);
          return refused.results;
        }
        this.#unconfirmed = [];

        if (entry?.value === refused.expected?.value) contention.recordUnexplainedRefusal();
        else this.recordWait(startedAt);
      }

      const { results, write } = await this.#plan(entry);
      if (write === undefined) {
        // No write confirms the entry, and it may be older than a call that has joined since. A settlement would then
        // miss a reservation that another process has just made, and be lost.
        const mayMissChange = (waiting: WaitingCall) =>
          !beforeRead.has(waiting) && isCorrection(waiting);
        if (this.#batch.some(mayMissChange)) continue;
        return results;
      }

      if (gate !== undefined && gate.losses === undefined) {
        if (await this.#waitFor(gate, write.at, startedAt)) continue;
        gates.recordPass(key);
      }

      const writing = this.#write({ results, write }, entry, startedAt);
      const [isWritten] = await Promise.all([
        writing,
        gate && gates.closeIfStarving(gate, write.previousAt, writing),
      ]);
      if (isWritten) return results;

      await contention.pause(startedAt);
      gates.recordLoss(key, startedAt);
    }
  }

  /** Reads the key's entry, and at the same time its gate if that is due. */
  async #read(): Promise<{ entry: Entry | undefined; gate: Gate | undefined }> {
    const { database, gates, guesses } = this.#context;
    const { key } = this.#queue;

    const reading = database.get(key);
    const [entry, gate] = await this.#timedStep(
      Promise.all([reading, gates.isDue(key) ? gates.read(key, reading) : undefined]),
    );
    guesses.recordRead(key, entry);
    return { entry, gate };
  }

  /** Waits while a gate is closed, if all calls can spare the time. Returns whether it has waited. */
  async #waitFor(gate: Gate, now: number, startedAt: number): Promise<boolean> {
    const { waits, contention } = this.#context;
    const spareUs = this.#batch.map((waiting) => waits.spareUs(waiting));
    const waitUs = Math.min(measureClosedUs(gate, now), ...spareUs);
    if (waitUs <= 0) return false;

    await contention.giveWay(waitUs, startedAt);
    return true;
  }

  /** Returns false if the database has refused the write. */
  async #write(
    plan: Required<Plan>,
    expected: Entry | undefined,
    startedAt: number,
  ): Promise<boolean> {
    const { database, guesses, contention } = this.#context;
    const { key } = this.#queue;
    const { value, ttlSeconds } = plan.write;

    this.#unconfirmed = [...this.#batch];
    const written = await this.#timedStep(
      database.compareAndSet(key, { expected, value, ttlSeconds }),
    );
    if (written === false) {
      this.#refused = { ...plan, expected };
      return false;
    }

    this.#recordWritten(plan.write, startedAt);
    contention.recordWrite();
    guesses.recordWrite(key, written, startedAt);
    return true;
  }

  #recordWritten({ ended, at, previousAt }: Write, startedAt: number): void {
    this.#context.ownRecords.remember(ended);
    this.#context.gates.recordWrite(this.#queue.key, { startedAt, gapUs: at - previousAt });
  }

  /**
   * Waits for a round trip. A timeout bounds the silence of the database, and not the sum of all round trips. So if
   * they take long, the limiter must see that answers do arrive.
   */
  async #step<Result>(roundTrip: Promise<Result>): Promise<Result> {
    const { clock, waits } = this.#context;
    const startedAt = clock.steady();
    const result = await roundTrip;

    const isSlow = (waiting: WaitingCall) =>
      waits.usedShare(waiting) > SLOW_SHARE && !waits.isLate(waiting);
    if (this.#batch.some(isSlow)) this.recordWait(startedAt);
    return result;
  }

  /** Like step(), for one that surely reaches the database, and so shows how slow that is. */
  async #timedStep<Result>(roundTrip: Promise<Result>): Promise<Result> {
    const { clock, slowness } = this.#context;
    const startedAt = clock.steady();
    const result = await this.#step(roundTrip);
    slowness.recordRoundTrip(startedAt, this.#batch);
    return result;
  }

  /** Fills the batch, and runs it on an entry. If the new value is too large, the batch shrinks. */
  async #plan(entry: Entry | undefined): Promise<Plan> {
    const { keyClocks, maxValueBytes } = this.#context;
    const stored = decodeValue(entry?.value);
    const readTime = () => keyClocks.now(this.#queue.key, stored.at);

    this.#batch = this.#queue.fillBatch(this.#batch);
    const calls = this.#batch.map(({ call }) => call);
    const snapshot = {
      stored,
      loaded: await this.#step(this.#records.load(stored, calls, readTime())),
    };

    let plan = this.#runBatch(snapshot, readTime());
    const isTooLarge = () => (plan.write?.value.length ?? 0) > maxValueBytes;

    const maxRecordBytes = isTooLarge() ? 0 : KEPT_RECORD_BYTES;
    if (
      plan.write !== undefined &&
      this.#records.measureKept(stored, readTime()) > maxRecordBytes
    ) {
      await this.#step(this.#records.copyAll(stored, readTime()));
      plan = this.#runBatch(snapshot, readTime());
    }

    while (isTooLarge()) {
      this.#shrinkBatch();
      plan = this.#runBatch(snapshot, readTime());
    }
    return plan;
  }

  #shrinkBatch(): void {
    if (this.#batch.length > 1) {
      this.#queue.putBack(this.#batch.splice(Math.ceil(this.#batch.length / 2)));
    } else {
      // The value is full. The call is denied as overload, because the fallback of an outage would allow too much.
      this.#context.warnings.warnOfFullValue(this.#context.maxValueBytes);
      this.#batch.pop()?.reject(OVERLOADED);
    }
  }

  #runBatch(snapshot: Snapshot, now: number): Plan {
    const { waits } = this.#context;
    const isTooLate = (waiting: WaitingCall) =>
      waits.isLate(waiting) || waits.wouldMissDeadline(waiting, this.#readUs);
    this.#batch = rejectWhere(this.#batch, isTooLate);

    const batch = new RowBatch();
    for (const { call } of this.#batch) batch.add(call);

    const texts = new Map<string, string>();
    for (const { name, text } of [...snapshot.loaded, ...snapshot.stored.rows.values()]) {
      if (batch.names.has(name) && text !== NO_ROW) texts.set(name, text);
    }

    const { results, changes: allChanges } = batch.run(texts, now);
    const changes = omitOwnDenials(allChanges, batch.calls);
    if (changes.length === 0) return { results };

    const { stored } = snapshot;
    const { rows, movedUntil } = this.#applyChanges(snapshot, changes, now);
    const ended = this.#context.ownRecords.update(rows, {
      stored,
      calls: batch.calls,
      changes,
      now,
    });

    const { stamp, stamps } = this.#context.stamps.add(stored.stamps);
    const revision = Math.max(stored.revision + 1, now);
    const next = { rows, movedUntil, at: now, revision, stamps };
    return {
      results,
      write: { ...encodeValue(next), stamp, ended, at: now, previousAt: stored.at },
    };
  }

  /** Returns the rows of the next value. Expired rows and copied records are left out. */
  #applyChanges(
    { stored, loaded }: Snapshot,
    changes: readonly RowChange[],
    now: number,
  ): { rows: Map<string, RowChange>; movedUntil: number } {
    const rows = new Map<string, RowChange>();
    let { movedUntil } = stored;
    for (const row of stored.rows.values()) {
      if (this.#records.isCopied(row)) movedUntil = Math.max(movedUntil, row.expires);
      else if (isLive(row, now)) rows.set(row.name, row);
    }

    for (const change of changes) {
      const { name } = change;
      const earlier = stored.rows.get(name) ?? loaded.find((row) => row.name === name);
      // A record may have an older copy. So even if it ends early, its row stays for as long, to hide that copy.
      const hidesUntil = isRecordRow(name) ? (earlier?.expires ?? 0) : 0;
      const row = { ...change, expires: Math.max(change.expires, hidesUntil) };

      if (isLive(row, now)) rows.set(name, row);
      else rows.delete(name);
    }
    return { rows, movedUntil };
  }
}

/** Whether a call corrects earlier ones, as a settlement, a refund or a reset does. */
function isCorrection({ call }: WaitingCall): boolean {
  return call.kind !== "decide" && call.kind !== "take" && call.kind !== "usage";
}
