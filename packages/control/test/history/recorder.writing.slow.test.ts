// How the recorder writes traffic to its store, also if the store fails, and what a step keeps of many keys.
// The history keeps the traffic in steps. Each request is counted in one step of each tier: 10 seconds, a minute, 10
// minutes and an hour. A step has a tally for each policy.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { temporaryFolder } from "tidegate-test-support/temporary-folder";
import { test } from "vitest";
import { Database } from "../../../server/src/node/database/database.ts";
import { stepsInDatabase, stepsInMemory } from "../../../server/src/node/history/own-steps.ts";
import { systemTimers } from "../../src/base/timers.ts";
import type { Recorder } from "../../src/history/recorder.ts";
import { EMPTY, nameOf, TIERS } from "../../src/history/step.ts";
import { MAX_STEP_BYTES, pack, unpack } from "../../src/history/step-codec.ts";
import { TALLY_KEYS } from "../../src/traffic/key-rankings.ts";
import { totalsOf } from "../../src/traffic/tally.ts";
import { createRecorder, neverExpires } from "./bare-recorder.ts";
import { at } from "./support.ts";

/** Lets the recorder catch up after its store has failed. */
const catchUp = (recorder: Recorder) => recorder.flush().then(recorder.flush);

test("a disk that cannot be written is logged once, and loses nothing", async () => {
  const directory = join(temporaryFolder("admin"), "history");
  // A file in the place of the folder makes every write fail.
  writeFileSync(directory, "");
  const { deny, rotate, read, recorder, logLines } = createRecorder(
    stepsInDatabase(await new Database().open(directory, ""), neverExpires),
  );

  for (let count = 0; count < 3; count += 1) {
    deny("a");
    await rotate();
  }

  rmSync(directory);
  await catchUp(recorder);

  assert.match(
    logLines.join("|"),
    /^cannot write the history[^|]*\|writing the history works again$/,
  );
  assert.equal((await read()).tallies[0]!.denied, 3);
});

const STEPS_PER_MINUTE = 6;

test("after a long outage, recent traffic is in its own steps, and an old minute is written once", async () => {
  const store = stepsInMemory(neverExpires);
  let isDown = true;
  const written: string[] = [];
  const { deny, rotate, read, recorder } = createRecorder({
    get: store.get,
    async swap(name, change) {
      if (isDown) throw new Error("no answer");
      written.push(name);
      return store.swap(name, change);
    },
  });

  // The outage lasts 30 minutes, with one denial in every ten seconds.
  for (let count = 0; count < 30 * STEPS_PER_MINUTE; count += 1) {
    deny("a");
    await rotate();
  }
  isDown = false;
  await catchUp(recorder);

  // The last 20 minutes have kept their steps of ten seconds.
  const starts = Array.from(
    { length: 20 * STEPS_PER_MINUTE },
    (_, step) => Date.parse(at("03:10")) + step * 10_000,
  );
  const { steps } = await recorder.read({ stepMs: 10_000, starts });
  assert.deepEqual(new Set(steps.map(({ tallies }) => tallies[0]?.denied)), new Set([1]));
  assert.equal((await read()).tallies[0]!.denied, 30 * STEPS_PER_MINUTE);
  const oldMinute = nameOf(60_000, Date.parse(at("03:05")));
  assert.equal(written.filter((name) => name === oldMinute).length, 1);
});

test("a write whose answer is lost counts once", async () => {
  const store = stepsInMemory(neverExpires);
  let calls = 0;
  const { deny, rotate, read, recorder } = createRecorder({
    get: store.get,
    async swap(name, change) {
      await store.swap(name, change);
      calls += 1;
      if (calls % 2 === 0) throw new Error("no answer");
      return true;
    },
  });

  for (let count = 1; count <= 6; count += 1) {
    deny("a");
    await rotate();
    for (const { stepMs } of TIERS) {
      // The first step of ten seconds has only the first denial. Longer steps have all so far.
      assert.equal((await read(stepMs)).tallies[0]!.denied, stepMs < 60_000 ? 1 : count);
    }
  }

  await eventually(async () => {
    await recorder.flush();
    assert.equal(recorder.failure, undefined);
  });
  assert.equal((await read()).tallies[0]!.denied, 6);
});

test("a late heavy key displaces the keys that came before it", async () => {
  const { deny, rotate, read } = createRecorder(stepsInMemory(neverExpires));
  for (let key = 0; key < TALLY_KEYS.denied; key += 1) deny(`early-${key}`, { times: 50 });
  await rotate();

  for (let round = 0; round < 10; round += 1) {
    deny("late", { times: 10, limitName: "hour" });
    deny("late", { times: 20, limitName: "day" });
    await rotate();
  }

  const late = (await read()).tallies[0]!.keys.find(({ key }) => key === "late");
  // The key had 10 * (10 + 20) = 300 denials. Those before it passed the 50 of the others may be missing.
  assert.ok(late!.denied >= 250 && late!.denied <= 300);
  assert.equal(late!.denials!.limitName, "day");
});

test("distinct keys are estimated, and names of limits are bounded", async () => {
  const { deny, rotate, read } = createRecorder(stepsInMemory(neverExpires));
  // Two overlapping ranges of 15,000 keys: 30,000 denials of 20,000 distinct keys.
  for (const firstKey of [0, 5_000]) {
    for (let key = firstKey; key < firstKey + 15_000; key += 1)
      deny(`user:${key}`, { limitName: `limit-${key}` });
    await rotate();
  }

  const [tally] = (await read()).tallies;
  assert.ok(Math.abs(totalsOf(tally!).distinctKeys / 20_000 - 1) < 0.2);
  assert.equal(tally!.deniedBy.length, 16 + 1, "sixteen names, and one entry for all others");
  assert.equal(
    tally!.deniedBy.reduce((sum, [, count]) => sum + count, 0),
    30_000,
  );
});

test("a step that is too large is cut to its bound, and keeps the policies with the most denials", async () => {
  const keyOf = () => {
    const key = randomBytes(100).toString("hex");
    return { key, units: 1, allowed: 1, denied: 1, useScore: 1, denialScore: 1 };
  };
  const tallies = Array.from({ length: 1_200 }, (_, denied) => {
    const keys = [keyOf(), keyOf()];
    return {
      policy: `p${denied}`,
      allowed: 1,
      denied,
      degraded: 0,
      deniedBy: [],
      sketch: "",
      keys,
    };
  });

  const text = await pack({ ...EMPTY, tallies }, systemTimers);
  assert.ok(text.length <= MAX_STEP_BYTES);
  const step = await unpack(text);
  assert.equal(step.isCut, true);
  assert.equal(step.tallies[0]!.policy, "p1199");

  // A truncated step is also marked as cut.
  assert.equal((await unpack(text.slice(0, 500))).isCut, true);
});
