// Runs the five stories of examples/ as users do, and checks the lesson of each. A story starts some nodes, sends them
// traffic, and prints how much of it was allowed. The comment in each test gives the story's limit and traffic.
// Needs the machine to itself: the stories send their traffic in real time.

import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { promisify } from "node:util";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { ROOT } from "../../tidy/repository-files.ts";

/** Under "hybrid", the nodes may allow a quarter more than the limit. */
const HYBRID_OVERSHOOT = 1.25;

/** Runs `npm run example` to its end, and returns its output. */
async function runExample(...args: string[]) {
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
  assert.match(await runExample(), /^ {2}notifications +hybrid.*\n {2}express /s);
  await assert.rejects(runExample("nonsense"), { code: 2 });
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
  const text = await runExample("notifications");

  // In 10 s, users send 50,000 requests, and the job 2,500. It may have a burst of 100, and 10 a second: 200 in all.
  assert.match(text, /users: +50000 of 50000/);
  assertBetween(numbersAfter("job:", text)[0], { min: 100, max: HYBRID_OVERSHOOT * 200 }, text);
  assertBetween(numbersAfter("Redis:", text)[0], { min: 1, max: 52_500 / 10 }, text);
});

test("flash-sale: shoppers are served, bots are curbed, and the counts converge", {
  tags: "release",
}, async () => {
  const text = await runExample("flash-sale");

  // Five nodes gossip before, during and after a partition. Each time, five shoppers send 40 requests, and Ann 25.
  assert.deepEqual(numbersAfter("Shoppers:", text), [225, 225, 225]);

  // A bot gets the limit of 100, and some more while the counts travel. In the partition, each side allows that.
  const [before, during, after] = numbersAfter("bot:", text);
  for (const allowed of [before, after]) assertBetween(allowed, { min: 100, max: 150 }, text);
  assertBetween(during, { min: 2 * 100, max: 2 * 150 }, text);

  // Ann's count on each node. In the partition, her 25 grow by 5 for each node of a side. In the end, all know 3 × 25.
  assert.match(text, /35, 35, 40, 40, 40.*75, 75, 75, 75, 75/s);
});

test("grpc-load: no error, and no more than the limit", { tags: "release" }, async () => {
  const text = await runExample("grpc-load");

  // 32 users with a limit of 100 each send 3,000 calls a second, for 10 s.
  assert.match(text, /Errors: +0\n/);
  assert.match(text, /Result: +3200 of 30000 /);
});

test("distant-regions: memory serves the users and curbs a flood, with and without Redis", {
  tags: "release",
}, async () => {
  const text = await runExample("distant-regions");

  // Three regions report before, during and after an outage. Both sources are answers from memory.
  const sources = Array.from(
    text.matchAll(/users 100 of 100 allowed \((\w+)/g),
    ([, source]) => source,
  );
  assert.deepEqual(
    sources,
    ["credit", "fallback", "credit"].flatMap((source) => [source, source, source]),
    text,
  );

  // A flood lasts 2 s, and may have a burst of 100, and 10 a second: 120 in all.
  assertBetween(
    Math.max(...numbersAfter("a flood", text)),
    { min: 100, max: HYBRID_OVERSHOOT * 120 },
    text,
  );
});

test("noisy-neighbour: exactly the limit", { tags: "release" }, async () => {
  // Each tenant has a limit of 1,000. One sends 10,000 requests, and 20 others send 2,500 together.
  assert.match(
    await runExample("noisy-neighbour"),
    /tenant: 1000 of 10000 allowed\n.* 2500 of 2500 allowed/,
  );
});
