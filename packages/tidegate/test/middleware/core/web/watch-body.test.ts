import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { test } from "vitest";
import { watchBody } from "../../../../src/middleware/core/web/watch-body.ts";

/** Watches a body that has some chunks at once, and whose end is up to the test. */
async function watch(
  type: "bytes" | undefined,
  firstChunks: readonly string[],
  isComplete: boolean,
) {
  let source!: ReadableStreamDefaultController;
  const write = (text: string) => source.enqueue(new TextEncoder().encode(text));
  const cancellations: unknown[] = [];
  const body = new ReadableStream({
    type: type as undefined,
    start: (controller) => {
      source = controller;
    },
    cancel: (reason) => void cancellations.push(reason),
  });
  firstChunks.forEach(write);
  if (isComplete) source.close();

  const outcomes: boolean[] = [];
  const listeners: (() => void)[] = [];
  const response = await watchBody(new Response(body), {
    finish({ sent }) {
      outcomes.push(sent);
      for (const listener of listeners) listener();
    },
    onceOver: (listener) => void listeners.push(listener),
    keepWorkerAlive: () => {},
  });
  return { response, outcomes, cancellations, write, source };
}

const CASES = [undefined, "bytes" as const].flatMap((type) =>
  [0, 1, 2, 3, 6].map((count) => ({ type, chunks: [..."abcdef"].slice(0, count) })),
);

test.for(CASES)("a complete body of $chunks arrives whole ($type)", async ({ type, chunks }) => {
  const { response, outcomes } = await watch(type, chunks, true);
  assert.equal(await response.text(), chunks.join(""));
  await eventually(() => assert.deepEqual(outcomes, [true]));
});

test.for(CASES)(
  "a stream that begins with $chunks loses none ($type)",
  async ({ type, chunks }) => {
    const { response, outcomes, write, source } = await watch(type, chunks, false);
    const text = response.text();
    write("later");
    assert.deepEqual(outcomes, []);

    source.close();
    assert.equal(await text, `${chunks.join("")}later`);
    await eventually(() => assert.deepEqual(outcomes, [true]));
  },
);

test.for(CASES)(
  "a cancellation after $chunks reaches the source ($type)",
  async ({ type, chunks }) => {
    const { response, outcomes, cancellations } = await watch(type, chunks, false);
    await response.body!.cancel("gone");
    await eventually(() => assert.deepEqual([outcomes, cancellations], [[false], ["gone"]]));
  },
);

test.for(CASES)(
  "a stream that fails after $chunks is not sent ($type)",
  async ({ type, chunks }) => {
    const { response, outcomes, source } = await watch(type, chunks, false);
    source.error(new Error("broken"));
    await assert.rejects(response.text(), /broken/);
    await eventually(() => assert.deepEqual(outcomes, [false]));
  },
);
