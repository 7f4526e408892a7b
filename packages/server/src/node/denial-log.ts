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

/** Denials that an Envoy has decided by its quota. */
type QuotaDenials = Pick<DeniedRequest, "at" | "policy" | "key"> & { readonly count: number };

interface SampledLine {
  denial: DeniedRequest | QuotaDenials;
  /** The id that the client has received. */
  id?: string;
}

const CLOSE_TIMEOUT_MS = 1_000;
const FULL_PIPE_MS = 20;
/** Without O_NONBLOCK, a named pipe that has no reader would block a thread, and so the exit. */
const APPEND = constants.O_WRONLY | constants.O_APPEND | constants.O_CREAT | constants.O_NONBLOCK;

export class DenialLog {
  readonly #options: DenialLogOptions;
  readonly #stop: () => void;
  /** In the order of time. */
  readonly #sample = new Set<SampledLine>();
  readonly #byKey = new Map<string, SampledLine[]>();
  /** The list of a key, once for each of its lines but the first. These lines give way to new keys. */
  #repeats: SampledLine[][] = [];
  #skipped = 0;
  /** A full disk may have cut the last line. */
  #isCut = false;
  readonly #flush = withoutOverlap(() => this.#writeSample());

  constructor(options: DenialLogOptions) {
    this.#options = options;
    this.#stop = options.timers.every(1_000, this.#flush);
    // Reports a wrong path before the first denial.
    this.#append("");
  }

  add(decision: Decision, cost: Cost): void {
    const lines = this.#makeRoom(decision, 1);
    if (lines !== undefined) this.#keep(lines, this.#options.describe(decision, cost));
  }

  addQuota(policy: string, key: string, count: number): void {
    const lines = this.#makeRoom({ policy, key }, count);
    if (lines !== undefined)
      this.#keep(lines, { at: this.#options.timers.timestamp(), policy, key, count });
  }

  /** Gives the last line of a key that has no id the denial and the id that a client receives. */
  identified(denial: DeniedRequest, id: string): void {
    const lines = this.#byKey.get(`${denial.policy} ${denial.key}`);
    const line = lines?.findLast((line) => line.id === undefined && !("count" in line.denial));
    if (line !== undefined) Object.assign(line, { denial, id });
  }

  async close(): Promise<void> {
    this.#stop();
    // The first call may only join a write in flight.
    await within(CLOSE_TIMEOUT_MS, this.#options.timers, this.#flush().then(this.#flush));
  }

  /** Returns the lines of a key, or undefined if its denial is skipped. */
  #makeRoom({ policy, key }: Pick<Decision, "policy" | "key">, count: number) {
    const name = `${policy} ${key}`;
    const lines = this.#byKey.get(name);
    if (this.#sample.size >= this.#options.perSecond) {
      const evicted = lines === undefined ? this.#repeats.pop()?.pop() : undefined;
      this.#skipped += evicted === undefined ? count : countOf(evicted);
      if (evicted === undefined) return undefined;
      this.#sample.delete(evicted);
    }
    return lines ?? this.#byKey.set(name, []).get(name);
  }

  #keep(lines: SampledLine[], denial: SampledLine["denial"]): void {
    const line = { denial };
    if (lines.push(line) > 1) this.#repeats.push(lines);
    this.#sample.add(line);
  }

  async #writeSample(): Promise<void> {
    const { timers } = this.#options;
    const sample = [...this.#sample];
    const skipped = this.#skipped;
    if (sample.length + skipped === 0) return;
    this.#sample.clear();
    this.#byKey.clear();
    this.#repeats = [];
    this.#skipped = 0;
    const steps = mapSteps(sample, (line) => printable(JSON.stringify(this.#buildFields(line))));
    const lines = await inSlices(steps, timers);
    if (skipped > 0) lines.push(JSON.stringify({ time: timers.timestamp(), skipped }));
    if (!(await this.#append(`${lines.join("\n")}\n`)))
      this.#skipped += sample.reduce((sum, line) => sum + countOf(line), skipped);
  }

  #buildFields({ denial, id }: SampledLine): object {
    const { at: time, policy, key } = denial;
    if ("count" in denial) return { time, policy, key, source: "quota", count: denial.count };
    const { limitName, limit, cost, source, node } = denial;
    id ??= this.#options.idOf(denial);
    return { time, policy, key, limitName, limit, cost, source, node, id };
  }

  /** Resolves to whether the text is written. */
  async #append(lines: string): Promise<boolean> {
    const { file, timers, report, append } = this.#options;
    const text = this.#isCut ? `\n${lines}` : lines;
    try {
      if (append !== undefined) await append(text);
      else if (file === "stdout") await writeStdout(Buffer.from(text), timers);
      // Opened for each write, so that a rotation needs no signal.
      else await appendFile(file, text, { flag: APPEND, mode: 0o640 });
      this.#isCut = false;
      report([]);
      return true;
    } catch (error) {
      this.#isCut ||= (error as NodeJS.ErrnoException).syscall === "write";
      report([`cannot write log.denials.file: ${messageOf(error)}`]);
      return false;
    }
  }
}

const countOf = ({ denial }: SampledLine) => ("count" in denial ? denial.count : 1);

/** process.stdout would block the event loop for a file or a terminal, and delay the exit for a full pipe. */
async function writeStdout(bytes: Buffer, timers: Timers): Promise<void> {
  for (let written = 0; written < bytes.length; ) {
    try {
      written += (await promisify(write)(1, bytes.subarray(written))).bytesWritten;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      await new Promise<void>((resolve) => timers.after(FULL_PIPE_MS, resolve));
    }
  }
}
