// Audio costs far more than text, so a call with audio needs prices of its own. The model "m" has only text prices,
// unless a test adds them. All amounts are microdollars.

import assert from "node:assert/strict";
import { limitLanguageModel } from "tidegate/ai";
import { it } from "vitest";
import { setUp } from "./support.ts";

const saying = (part: object) => ({ messages: [{ role: "user", content: [part] }] });
const SOUND = saying({ type: "input_audio", input_audio: { data: "AAAA", format: "wav" } });

for (const [name, body] of Object.entries({
  "a sound in the prompt": SOUND,
  "the URL of a sound": saying({ type: "audio_url", audio_url: { url: "https://a.test/a.wav" } }),
  "a sound as a file": saying({ type: "file", file: { file_data: "data:audio/wav;base64,AAAA" } }),
  "a sound as an image": saying({
    type: "image_url",
    image_url: { url: "data:audio/mp3;base64,AAAA" },
  }),
  "an earlier spoken answer": { messages: [{ role: "assistant", audio: { id: "audio_1" } }] },
  "a voice for the answer": { audio: { voice: "alloy" } },
  "audio among its modalities": { modalities: ["text", "audio"] },
})) {
  it(`a budget of money rejects a call with ${name}, before it is sent`, async (t) => {
    const { call, inUse, reports } = setUp(t);

    const response = await call(assert.fail, body);

    assert.equal(response.status, 400);
    assert.match(await response.text(), /has no price for audio.*audioInput and audioOutput/);
    assert.deepEqual(reports, ["TIDEGATE_NO_PRICE"]);
    assert.equal((await inUse()).microdollars, 0);
  });
}

for (const [name, params] of Object.entries({
  "a sound": { prompt: saying({ type: "file", mediaType: "audio/wav", data: "AAAA" }).messages },
  "a spoken answer": { providerOptions: { google: { responseModalities: ["AUDIO"] } } },
})) {
  it(`it also rejects a call of the AI SDK with ${name}`, async (t) => {
    const middleware = limitLanguageModel(setUp(t).budget);
    const call = { doGenerate: async () => assert.fail(), params, model: { modelId: "m" } };
    await assert.rejects(async () => middleware.wrapGenerate(call), /has no price for audio/);
  });
}

it("with its price, a sound whose usage is unknown is charged as audio", async (t) => {
  const { call, inUse } = setUp(t, { prices: { m: { input: 0, output: 0, audioInput: 30 } } });
  await (await call(() => Response.json({}), SOUND)).text();
  assert.equal((await inUse()).microdollars, 1_600 * 30);
});
