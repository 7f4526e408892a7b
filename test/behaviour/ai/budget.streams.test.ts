// limitModelFetch() holds an estimate of a model call's cost, and a permit of the limit "streams", until the response
// ends, however it does. `call(provider, body)` sends a request through that fetch, and `inUse()` returns the units
// taken, by limit. usage(input, output) is a provider's report.

import assert from "node:assert/strict";
import { eventually } from "tidegate-test-support/eventually";
import { fc } from "tidegate-test-support/fast-check";
import { sized } from "tidegate-test-support/size";
import { it } from "vitest";
import {
  CHAT,
  open as openStream,
  said,
  setUp,
  sse,
  streamed,
  usage,
} from "../../../packages/tidegate/test/outgoing/ai/support.ts";

it("a long stream keeps its permit, and is settled", async (t) => {
  const { call, inUse, timer, reports } = setUp(t);
  const { answer, write, writer } = openStream();
  const response = await call(answer);

  // Twenty times the ttl of the permit.
  await timer.advanceMs(600_000);
  assert.equal((await inUse()).streams, 1);

  await Promise.all([write(sse(usage(5, 3))), writer.close(), response.text()]);
  const { streams, output = 0 } = await inUse();
  assert.equal(streams, 0);
  // The reported 3 tokens, and one for the rounding of a bucket that has refilled in part.
  assert.ok(output <= 3 + 1, `${output} output tokens in use`);
  assert.deepEqual(reports, []);
});

it("an unread response is read ahead only so far, and then ended", async (t) => {
  const { call, inUse } = setUp(t, { readTimeout: "5ms" });
  const chunkBytes = 65_536;
  const maxReadAheadBytes = 2 ** 20;
  let bytes = 0;
  const cancelled = Promise.withResolvers();
  const pull = (output: ReadableStreamDefaultController) => {
    bytes += chunkBytes;
    output.enqueue(Buffer.alloc(chunkBytes, "\n"));
  };

  const response = await call(() =>
    streamed(new ReadableStream({ pull, cancel: cancelled.resolve })),
  );
  await cancelled.promise;

  assert.ok(bytes <= maxReadAheadBytes + 2 * chunkBytes, `${bytes}`);
  await eventually(async () => assert.equal((await inUse()).streams, 0));
  await assert.rejects(response.text(), /readTimeout/);
});

it("the chunks before a broken connection reach a late reader", async (t) => {
  const { call, timer } = setUp(t);
  const { answer, write, writer } = openStream();
  const reader = (await call(answer)).body!.getReader();

  await write("a");
  await writer.abort(new Error("broken"));
  await timer.advanceMs(0);

  assert.equal(String((await reader.read()).value), "a");
  await assert.rejects(reader.read(), /broken/);
});

const DEFAULT_MAX_TOKENS = 20;
/** The set-up counts 7 tokens for each piece of text. */
const TOKENS_PER_WORD = 7;

const streamArbitrary = fc.record({
  max: fc.option(fc.integer({ min: 70, max: 500 }), { nil: undefined }),
  words: fc.nat(10),
  // Some servers report a usage without the count of the output.
  report: fc.constantFrom("whole", "input", "none"),
  ending: fc.constantFrom("close", "break", "cancel", "abort", "unread"),
});

interface DrawnStream {
  readonly max: number | undefined;
  readonly words: number;
  readonly report: string;
  readonly ending: string;
}

function lastEventOf({ words, report }: DrawnStream): object {
  if (report === "whole") return usage(5, TOKENS_PER_WORD * words);
  return report === "input" ? { choices: [], usage: { prompt_tokens: 5 } } : {};
}

/** Makes a call whose provider streams the words and its report, and ends it as drawn. */
async function streamAndEnd({ call, timer }: ReturnType<typeof setUp>, stream: DrawnStream) {
  const { max, words, ending } = stream;
  const { answer, write, writer } = openStream();
  const abort = new AbortController();
  const response = await call(answer, { max_tokens: max }, CHAT, abort.signal);
  await write(sse(...Array(words).fill(said("a")), lastEventOf(stream)));
  await timer.advanceMs(0);

  if (ending === "cancel") return response.body!.cancel().then(() => abort.abort());

  if (ending === "abort") abort.abort();
  else if (ending === "break") await writer.abort();
  else await writer.close();
  if (ending !== "unread") await response.text().catch(() => undefined);
}

/** Without a report of the output, the estimate stays, unless the text that was seen is longer. */
function expectedOutputOf({ max = DEFAULT_MAX_TOKENS, words, report }: DrawnStream): number {
  const streamedTokens = TOKENS_PER_WORD * words;
  return report === "whole" ? streamedTokens : Math.max(streamedTokens, max);
}

it("after any mix of endings, no permit stays, and the charge is at least the known usage", async (t) => {
  const property = fc.property(fc.array(streamArbitrary, { maxLength: 5 }), async (streams) => {
    const fixture = setUp(t, { defaultOutputTokens: DEFAULT_MAX_TOKENS, onWarning() {} });

    await Promise.all(streams.map((stream) => streamAndEnd(fixture, stream)));
    await fixture.timer.advanceMs(0);

    const expectedOutput = streams.reduce((sum, stream) => sum + expectedOutputOf(stream), 0);
    const used = await fixture.inUse();
    assert.equal(used.streams, 0);
    assert.equal(used.output, expectedOutput);
    assert.deepEqual(fixture.reports, []);
  });
  await fc.assert(property, { numRuns: sized(300) });
});
