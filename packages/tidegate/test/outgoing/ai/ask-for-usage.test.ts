// limitModelFetch() asks for the usage of a chat stream whose caller has not, and hides it again. The provider here
// behaves as OpenAI's API reference describes, and reports 100 tokens of input and 20 of output.

import assert from "node:assert/strict";
import { limitModelFetch } from "tidegate/ai";
import { it, type TestContext } from "vitest";
import { CHAT, said, setUp, sse, streamed, usage } from "./support.ts";

const URL = `http://model.test${CHAT}`;
const EVENTS = [said('Größe, "usage":null'), { choices: [{ delta: {}, finish_reason: "stop" }] }];
const DONE = "data: [DONE]\r\n\r\n";
const PLAIN = sse(...EVENTS) + DONE;
const WITH_USAGE =
  sse(...EVENTS.map((event) => ({ ...event, usage: null })), usage(100, 20)) + DONE;
const STREAM = '{"model":"m","seed":12345678901234567891,"stream":true}';

/** Sends single bytes, which split lines and characters. */
function byteByByte(text: string): Response {
  return streamed(ReadableStream.from([...Buffer.from(text)].map((byte) => Uint8Array.of(byte))));
}

/** @param rejection the provider's answer to a request with `stream_options`. */
function start(t: TestContext, rejection?: () => Response) {
  const setup = setUp(t);
  const received: Request[] = [];
  const bodies: string[] = [];
  const send = limitModelFetch({
    ...setup.budget,
    async fetch(input: string | Request, init?: RequestInit) {
      received.push(new Request(input, init));
      bodies.push(await received.at(-1)!.text());
      const options = JSON.parse(bodies.at(-1)!).stream_options;
      if (options && rejection) return rejection();
      return byteByByte(options?.include_usage ? WITH_USAGE : PLAIN);
    },
  });
  const post = (body = STREAM, headers = {}) => send(URL, { method: "POST", body, headers });
  return { ...setup, send, post, received, bodies };
}

it("charges the exact usage, and passes on the stream that the caller asked for", async (t) => {
  const { post, inUse, reports, bodies } = start(t);

  assert.equal(await (await post()).text(), PLAIN);

  assert.partialDeepStrictEqual(await inUse(), { input: 100, output: 20, streams: 0 });
  assert.deepEqual(reports, []);
  assert.deepEqual(bodies, [`${STREAM.slice(0, -1)},"stream_options":{"include_usage":true}}`]);
});

it("shows the usage only to a caller who asks for it, and keeps the other options", async (t) => {
  const { post, bodies } = start(t);
  for (const [options, expected] of [
    [{ include_usage: true }, WITH_USAGE],
    [{ include_usage: false, include_obfuscation: false }, PLAIN],
    [null, PLAIN],
  ] as const) {
    const response = await post(
      JSON.stringify({ model: "m", stream: true, stream_options: options }),
    );

    assert.equal(await response.text(), expected);
    assert.deepEqual(JSON.parse(bodies.at(-1)!).stream_options, {
      ...options,
      include_usage: true,
    });
  }
});

it("keeps the headers of a Request, except for its length", async (t) => {
  const { send, received, inUse } = start(t);
  const headers = { authorization: "Bearer test", "content-length": String(STREAM.length) };

  const response = await send(new Request(URL, { method: "POST", body: STREAM, headers }));

  assert.equal(await response.text(), PLAIN);
  assert.equal(received[0]!.headers.get("authorization"), "Bearer test");
  assert.equal(received[0]!.headers.get("content-length"), null);
  assert.partialDeepStrictEqual(await inUse(), { output: 20 });
});

it("changes neither a request without a stream nor a signed one", async (t) => {
  const { post, bodies } = start(t);

  await (await post('{"model":"m"}')).text();
  await (await post(STREAM, { authorization: "AWS4-HMAC-SHA256 Signature=1" })).text();

  assert.deepEqual(bodies, ['{"model":"m"}', STREAM]);
});

for (const { status, error, sent } of [
  { status: 400, error: "Unrecognized request argument supplied: stream_options", sent: 3 },
  { status: 422, error: "Invalid request", sent: 4 },
]) {
  it(`repeats a request without the option after "${error}"`, async (t) => {
    const { send, bodies } = start(t, () => Response.json({ error }, { status }));

    for (const _ of [1, 2]) {
      const response = await send(new Request(URL, { method: "POST", body: STREAM }));
      assert.equal(await response.text(), PLAIN);
    }
    assert.equal(bodies.length, sent, "a server that names the option is not asked again");
  });
}

it("does not repeat a request after another error, or one that the model has worked on", async (t) => {
  for (const [status, error] of [
    [500, {}],
    [400, { failed_generation: "sea" }],
  ] as const) {
    const { post, bodies } = start(t, () => Response.json({ error }, { status }));

    assert.deepEqual(await (await post()).json(), { error });
    assert.equal(bodies.length, 1);
  }
});

it("does not repeat a request whose error names another field", async (t) => {
  const error = { code: "context_length_exceeded", param: "messages" };
  const { post, bodies } = start(t, () => Response.json({ error }, { status: 400 }));

  assert.deepEqual(await (await post()).json(), { error });
  assert.equal(bodies.length, 1);
});

it("leaves a request as it is if it asks for the usage in OpenRouter's way", async (t) => {
  const { post, bodies } = start(t);
  const body = '{"model":"m","stream":true,"usage":{"include":true}}';

  await (await post(body)).text();

  assert.deepEqual(bodies, [body]);
});
