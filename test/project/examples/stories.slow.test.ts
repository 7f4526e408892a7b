// Runs the five stories as users do, and checks the lesson of each.
// Needs the machine to itself: the stories send their traffic in real time.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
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

function assertBetween(
  value: number | undefined,
  { min, max }: { min: number; max: number },
  text: string,
): void {
  assert.ok(value! >= min && value! <= max, `${value} is not from ${min} to ${max}:\n${text}`);
}

test("without a name, the examples are listed", async () => {
  assert.match(await run(), /^ {2}notifications +hybrid.*\n {2}express /s);
  await assert.rejects(run("nonsense"), { code: 2 });
});

test("an example starts its own Redis, which ends when the terminal closes", async (t) => {
  const script = spawn(process.execPath, [`${ROOT}scripts/example.mjs`, "noisy-neighbour"]);
  t.onTestFinished(() => {
    script.kill();
  });
  let output = "";
  for (const stream of [script.stdout, script.stderr])
    stream.on("data", (text) => (output += text));
  await eventually(() => assert.match(output, /Started redis-server/));
  const port = Number(/redis-server on port (\d+)/.exec(output)![1]);

  script.kill("SIGHUP");
  await eventually(async () => {
    const socket = connect(port, "127.0.0.1");
    await assert.rejects(once(socket, "connect").finally(() => socket.destroy()));
  });
});

test("notifications: a tenth of the calls or fewer, and only the runaway job is denied", {
  tags: "release",
}, async () => {
  const text = await run("notifications");

  assert.match(text, /users: +50000 of 50000/);
  assertBetween(numbersAfter("job:", text)[0], { min: 100, max: 1.25 * 200 }, text);
  assertBetween(numbersAfter("Redis:", text)[0], { min: 1, max: 52_500 / 10 }, text);
});

test("flash-sale: shoppers are served, bots are curbed, and the counts converge", {
  tags: "release",
}, async () => {
  const text = await run("flash-sale");

  assert.deepEqual(numbersAfter("Shoppers:", text), [225, 225, 225]);
  const [before, during, after] = numbersAfter("bot:", text);
  for (const allowed of [before, after]) assertBetween(allowed, { min: 100, max: 150 }, text);
  assertBetween(during, { min: 2 * 100, max: 2 * 150 }, text);
  assert.match(text, /35, 35, 40, 40, 40.*75, 75, 75, 75, 75/s);
});

test("grpc-load: no error, and no more than the limit", { tags: "release" }, async () => {
  const text = await run("grpc-load");
  assert.match(text, /Errors: +0\n/);
  assert.match(text, /Result: +3200 of 30000 /);
});

test("distant-regions: memory serves the users and curbs a flood, with and without Redis", {
  tags: "release",
}, async () => {
  const text = await run("distant-regions");

  const sources = Array.from(
    text.matchAll(/users 100 of 100 allowed \((\w+)/g),
    ([, source]) => source,
  );
  assert.deepEqual(
    sources,
    ["credit", "fallback", "credit"].flatMap((source) => [source, source, source]),
    text,
  );
  assertBetween(Math.max(...numbersAfter("a flood", text)), { min: 100, max: 1.25 * 120 }, text);
});

test("noisy-neighbour: exactly the limit", { tags: "release" }, async () => {
  assert.match(
    await run("noisy-neighbour"),
    /tenant: 1000 of 10000 allowed\n.* 2500 of 2500 allowed/,
  );
});
