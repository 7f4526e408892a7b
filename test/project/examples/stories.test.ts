// Runs the five stories as users do, and checks the lesson of each.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { onlyRelease } from "tidegate-test-support/size";
import { ROOT } from "../../tidy/repository-files.ts";

async function run(...args: string[]) {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [
    `${ROOT}scripts/example.mjs`,
    ...args,
  ]);
  assert.equal(stderr, "");
  return stdout;
}

/** Returns the number after each occurrence of a label. */
const numbersAfter = (label: string, text: string) =>
  Array.from(text.matchAll(new RegExp(`${label} +(\\d+)`, "g")), ([, number]) => Number(number));

test("without a name, the examples are listed", async () => {
  assert.match(await run(), /^ {2}notifications +hybrid.*\n {2}express /s);
  await assert.rejects(run("nonsense"), { code: 2 });
});

test("notifications: a tenth of the calls or fewer, and only the runaway job is denied", {
  skip: onlyRelease,
}, async () => {
  const text = await run("notifications");
  assert.match(text, /users: +50000 of 50000/);
  assert.ok(numbersAfter("job:", text)[0]! <= 1.25 * 200, text);
  assert.ok(numbersAfter("Redis:", text)[0]! <= 52_500 / 10, text);
});

test("flash-sale: shoppers are served, bots are curbed, and the counts converge", {
  skip: onlyRelease,
}, async () => {
  const text = await run("flash-sale");
  assert.deepEqual(numbersAfter("Shoppers:", text), [225, 225, 225]);
  const [before, during, after] = numbersAfter("bot:", text);
  assert.ok(before! <= 150 && during! <= 2 * 150 && after! <= 150, text);
  assert.match(text, /35, 35, 40, 40, 40.*75, 75, 75, 75, 75/s);
});

test("grpc-load: no error, and no more than the limit", { skip: onlyRelease }, async () => {
  const text = await run("grpc-load");
  assert.match(text, /Errors: +0\n/);
  assert.deepEqual(numbersAfter("Result:", text), [Math.min(numbersAfter(" of", text)[0]!, 3_200)]);
});

test("distant-regions: memory serves the users and curbs a flood, with and without Redis", {
  skip: onlyRelease,
}, async () => {
  const text = await run("distant-regions");
  const sources = Array.from(
    text.matchAll(/users 100 of 100 allowed \((\w+)/g),
    ([, source]) => source,
  );
  assert.deepEqual(
    sources,
    ["lease", "fallback", "lease"].flatMap((source) => [source, source, source]),
    text,
  );
  assert.ok(Math.max(...numbersAfter("a flood", text)) <= 1.25 * 120, text);
});

test("noisy-neighbour: exactly the limit", { skip: onlyRelease }, async () => {
  assert.match(
    await run("noisy-neighbour"),
    /tenant: 1000 of 10000 allowed\n.* 2500 of 2500 allowed/,
  );
});
