// The optional log of denials. A check only adds its denial to a bounded sample, which is written once a second. While
// a write is in flight, no other one starts, so a slow disk costs lines, but neither time nor memory.

import { constants, write } from "node:fs";
import { appendFile } from "node:fs/promises";
import { promisify } from "node:util";
import type { Cost, Decision } from "tidegate";
import { messageOf } from "tidegate/internal/platform";
import { inSlices, mapSteps, type Timers, within, withoutOverlap } from "tidegate-control/base";
import { printable } from "../base/words.ts";
import type { DeniedRequest } from "./denial-ids.ts";
import { DenialSample, type SampleEntry } from "./denial-sample.ts";

interface DenialLogOptions {
  readonly file: string;
  readonly perSecond: number;
  readonly timers: Timers;
  /** Receives the result of each write: no problem, or one. */
  readonly report: (problems: readonly string[]) => void;
  readonly describe: (decision: Decision, cost: Cost) => DeniedRequest;
  readonly idOf: (denial: DeniedRequest) => string;
  /** Replaces the file, for tests. */
  readonly append?: (text: string) => Promise<void>;
}

const WRITE_EVERY_MS = 1_000;
const CLOSE_TIMEOUT_MS = 1_000;
/** The wait before we write to a full pipe again. */
const FULL_PIPE_MS = 20;
const STDOUT = 1;
/** Without O_NONBLOCK, a named pipe that has no reader would block a thread, and so the exit. */
const APPEND = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;

export class DenialLog {
  readonly #options: DenialLogOptions;
  readonly #stopTimer: () => void;
  readonly #flush = withoutOverlap(() => this.#writeSample());
  #sample: DenialSample;
  /** A full disk may have cut the last line. The next write then begins with a line break. */
  #isLastLineCut = false;

  constructor(options: DenialLogOptions) {
    this.#options = options;
    this.#sample = new DenialSample(options.perSecond);
    this.#stopTimer = options.timers.every(WRITE_EVERY_MS, this.#flush);

    // An empty write reports a wrong path before the first denial.
    this.#append("");
  }

  add(decision: Decision, cost: Cost): void {
    const { policy, key } = decision;
    if (this.#sample.makeRoom(policy, key)) {
      this.#sample.add(policy, key, this.#options.describe(decision, cost));
    } else {
      this.#sample.skip(1);
    }
  }

  /** Adds denials that an Envoy has decided by its quota. */
  addQuota(policy: string, key: string, count: number): void {
    if (this.#sample.makeRoom(policy, key)) {
      this.#sample.add(policy, key, { at: this.#options.timers.timestamp(), policy, key, count });
    } else {
      this.#sample.skip(count);
    }
  }

  /** Call it when a client receives the id of a denial, so that the log shows the same id. */
  identified(denial: DeniedRequest, id: string): void {
    this.#sample.setId(denial, id);
  }

  async close(): Promise<void> {
    this.#stopTimer();
    // The first call may only join a write in flight.
    await within(CLOSE_TIMEOUT_MS, this.#options.timers, this.#flush().then(this.#flush));
  }

  async #writeSample(): Promise<void> {
    const { timers, perSecond } = this.#options;
    const sample = this.#sample;
    const { entries, skipped } = sample;
    if (entries.length === 0 && skipped === 0) return;
    this.#sample = new DenialSample(perSecond);

    const steps = mapSteps(entries, (entry) => printable(JSON.stringify(this.#buildFields(entry))));
    const lines = await inSlices(steps, timers);
    if (skipped > 0) lines.push(JSON.stringify({ time: timers.timestamp(), skipped }));

    const isWritten = await this.#append(`${lines.join("\n")}\n`);
    if (!isWritten) this.#sample.skip(sample.total);
  }

  #buildFields({ denial, id }: SampleEntry): object {
    const { at: time, policy, key } = denial;
    if ("count" in denial) return { time, policy, key, source: "quota", count: denial.count };

    const { limitName, limit, cost, source, node } = denial;
    id ??= this.#options.idOf(denial);
    return { time, policy, key, limitName, limit, cost, source, node, id };
  }

  /** Resolves to whether the text is written. */
  async #append(lines: string): Promise<boolean> {
    const { file, timers, report, append } = this.#options;
    const text = this.#isLastLineCut ? `\n${lines}` : lines;
    try {
      if (append !== undefined) await append(text);
      else if (file === "stdout") await writeStdout(Buffer.from(text), timers);
      // Opened for each write, so that a rotation needs no signal.
      else await appendFile(file, text, { flag: APPEND, mode: 0o640 });

      this.#isLastLineCut = false;
      report([]);
      return true;
    } catch (error) {
      this.#isLastLineCut ||= (error as NodeJS.ErrnoException).syscall === "write";
      report([`cannot write log.denials.file: ${messageOf(error)}`]);
      return false;
    }
  }
}

/** process.stdout would block the event loop for a file or a terminal, and delay the exit for a full pipe. */
async function writeStdout(bytes: Buffer, timers: Timers): Promise<void> {
  for (let written = 0; written < bytes.length;) {
    try {
      written += (await promisify(write)(STDOUT, bytes.subarray(written))).bytesWritten;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      await new Promise<void>((resolve) => timers.after(FULL_PIPE_MS, resolve));
    }
  }
}
