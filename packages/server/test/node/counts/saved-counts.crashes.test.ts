// Random histories of requests, saves, snapshots, short writes, full disks and restarts. After every change of a file,
// another service starts on a copy of the disk, as after a crash at that moment.
//
// The model is a count for each key, which only grows. The invariants:
// 1. A crash keeps the counts of the last finished save, and invents none.
// 2. A later crash keeps at least as much as an earlier one. So does a later loss of power.
// 3. A crash is reported as damage only if it has cut a line.
// 4. An orderly stop leaves one file, with the exact counts, even if the power fails next.

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Clock, createLimiter, fixedWindow, manualClock, tokenBucket } from "tidegate";
import { wrapStore } from "tidegate/internal";
import { SEED } from "tidegate-test-support/seed";
import { createSeededRandom, type SeededRandom } from "tidegate-test-support/seeded-random";
import { sized } from "tidegate-test-support/size";
import { systemTimers, type Timers } from "../../../../control/src/base/timers.ts";
import { settled } from "../../../../tidegate/test/support/manual-timer.ts";
import { SavedCounts } from "../../../src/node/counts/saved-counts.ts";
import { createLogLines } from "../../service-support.ts";
import { MemoryDisk } from "./memory-disk.ts";

const KEYS = ["a", "b", "c", "d", "é"];
const GENERATIONS = 12;
const LIMIT = 1_000_000;
const quota = fixedWindow({ name: "quota", limit: LIMIT, window: "36500d" });
const bucket = tokenBucket({ name: "bucket", capacity: LIMIT, refill: "1/s" });
/** A change of the plan moves a key to another table, which a snapshot in progress may have passed already. */
const api = { limits: [quota], plans: { narrow: [quota], wide: [quota, bucket] } };

async function startService(directory: string, clock: Clock) {
  let nowMs = 0;
  const timers: Timers = {
    ...systemTimers,
    // Each reading takes longer than a slice, so each page gets a write of its own.
    now: () => (nowMs += 10),
    every: () => () => undefined,
    after(ms, work) {
      // The wait for a crashed owner ends at once. The timeout of a stop never does.
      if (ms < 1_000) {
        nowMs += 2_000;
        work();
      }
      return () => undefined;
    },
  };
  const logger = createLogLines();
  const files = new SavedCounts({ directory, name: "", maxBytes: 2 ** 24, clock, timers, logger });
  await files.load();
  const limiter = createLimiter({ policies: { api }, store: wrapStore(files.store), clock });
  const take = (key: string, cost: number, plan: "narrow" | "wide") =>
    limiter.checkNow({ policy: "api", key, cost, plan })!;
  const loaded = KEYS.map((key) => LIMIT - take(key, 0, "narrow").remaining);
  const problems: string[] = [];
  files.start({ isStopping: () => true, report: (current) => problems.push(...current) });
  return { directory, files, take, loaded, problems };
}

function assertAtLeast(counts: readonly number[], least: readonly number[], message: string): void {
  assert.ok(
    counts.every((count, index) => count >= least[index]!),
    `${message}: ${counts} is below ${least}`,
  );
}

/** The disk and the model after one change of a file. */
interface Moment {
  readonly crashed: string;
  readonly powerless: string;
  readonly counts: readonly number[];
}

class CrashHistory {
  readonly #disk: MemoryDisk;
  readonly #random: SeededRandom;
  readonly #clock = manualClock();
  #service!: Awaited<ReturnType<typeof startService>>;
  #moments: Moment[] = [];
  #counts = KEYS.map(() => 0);
  /** The counts that the last judged moment keeps. */
  readonly #kept = { crashed: [...this.#counts], powerless: [...this.#counts] };
  #isStopping = false;
  /** After a failed write, the next save may only finish the failed one. */
  #unsureSaves = 0;

  constructor(disk: MemoryDisk, seed: number) {
    this.#disk = disk;
    this.#random = createSeededRandom(seed);
  }

  async run(): Promise<void> {
    await this.#start("/data");
    for (
      let steps = 0;
      !this.#fileNames().some((name) => Number.parseInt(name, 10) >= GENERATIONS);
      steps += 1
    ) {
      assert.ok(steps < 500, "no new files are begun");
      const step = this.#random.pick(["save", "save", "snapshot", "crash", "stop"]);
      this.#request();
      // A step of the wall clock makes the store ask for a snapshot.
      if (step === "snapshot") this.#clock.setUs(this.#clock.now() - 1_000_000);
      await (step === "crash" ? this.#crash() : step === "stop" ? this.#stop() : this.#save());
    }
    await this.#stop();
  }

  async #start(directory: string): Promise<void> {
    const random = this.#random;
    this.#disk.behaviour = undefined;
    this.#service = await startService(directory, this.#clock);
    this.#counts = [...this.#service.loaded];
    this.#moments = [];
    this.#isStopping = false;
    this.#unsureSaves = 0;
    this.#disk.behaviour = {
      directory,
      async delay() {
        for (let ticks = random.pick([1, 1, 1, 2, 20]); ticks > 0; ticks -= 1) await settled();
      },
      accept: (bytes) => {
        if (this.#isStopping || random.below(8) > 0) return bytes;
        if (random.below(2) > 0) return random.between(1, bytes);
        this.#unsureSaves = 2;
        return 0;
      },
      changed: () => {
        const crashed = this.#disk.copy(directory);
        const powerless = this.#disk.copy(directory, "synced");
        this.#moments.push({ crashed, powerless, counts: [...this.#counts] });
        if (!this.#isStopping) this.#request();
      },
    };
  }

  #request(): void {
    const index = this.#random.below(KEYS.length);
    this.#service.take(KEYS[index]!, 1, this.#random.pick(["narrow", "wide"]));
    this.#counts[index]! += 1;
  }

  async #save(): Promise<void> {
    const before = [...this.#counts];
    await this.#service.files.save();
    await this.#judge(this.#moments.splice(0));
    if (this.#unsureSaves > 0) this.#unsureSaves -= 1;
    else assertAtLeast(this.#kept.crashed, before, "a save has left out counts");
    // Earlier files are removed in the background, before or during the next save.
    for (let ticks = this.#random.pick([0, 100]); ticks > 0; ticks -= 1) await settled();
  }

  /** Goes on from a random moment of a save. */
  async #crash(): Promise<void> {
    await this.#service.files.save();
    const moments = this.#moments.slice(0, 1 + this.#random.below(this.#moments.length));
    const directory = this.#disk.copy(moments.at(-1)?.crashed ?? this.#service.directory);
    await this.#judge(moments);
    await this.#start(directory);
  }

  /** The last request arrives while a save is in flight. */
  async #stop(): Promise<void> {
    const { files, directory } = this.#service;
    void files.save();
    for (let ticks = this.#random.below(30); ticks > 0; ticks -= 1) await settled();
    this.#request();
    this.#isStopping = true;
    await files.close();
    await this.#judge(this.#moments);
    assert.deepEqual(this.#kept, { crashed: this.#counts, powerless: this.#counts });
    assert.equal(this.#fileNames().length, 1, `a stop has left ${this.#fileNames()}`);
    await this.#start(directory);
  }

  async #judge(moments: readonly Moment[]): Promise<void> {
    for (const moment of moments) {
      for (const kind of ["crashed", "powerless"] as const) {
        const directory = moment[kind];
        const { loaded, problems } = await startService(directory, this.#clock);
        const place = `${kind} with ${this.#fileNames(directory)}`;
        assertAtLeast(loaded, this.#kept[kind], `${place}, counts are lost`);
        assertAtLeast(moment.counts, loaded, `${place}, counts are invented`);
        if (kind === "crashed")
          assert.equal(
            // These histories do set the clock back.
            problems.some((problem) => !problem.startsWith("the clock showed")),
            this.#disk.hasCutLine(directory),
            `${place}, the report is [${problems}]`,
          );
        this.#kept[kind] = loaded;
        this.#disk.remove(directory);
      }
    }
  }

  #fileNames(directory = this.#service.directory): string[] {
    return this.#disk.namesIn(`${directory}/counts`).filter((name) => name.endsWith(".rows"));
  }
}

for (let history = 0; history < sized(30, 6); history += 1) {
  test(`history ${history + 1}: a crash after any write keeps the saved counts`, (context) =>
    new CrashHistory(new MemoryDisk(context), SEED + history).run());
}
