// `fetch` reads a body at once, so a caller may reuse it for the next call. limitFetch sends a call later, and must
// still send the body as it was.

import assert from "node:assert/strict";
import { createLimiter, tokenBucket } from "tidegate";
import { limitFetch } from "tidegate/fetch";
import { test } from "vitest";

// A small Buffer is a view of a part of Node's shared pool.
const buffer = Buffer.from("......");
const bytes = new Uint8Array(6);
const form = new FormData();

/** Each writes a text of six letters into the same body, and returns that body. */
const REUSED_BODIES: Record<string, (text: string) => NonNullable<RequestInit["body"]>> = {
  "a Buffer": (text) => buffer.fill(text),
  "an ArrayBuffer"(text) {
    bytes.set(Buffer.from(text));
    return bytes.buffer;
  },
  FormData(text) {
    form.set("file", new File([text], "page.txt"));
    return form;
  },
};

/** Returns the body's text or, for a form, that of its file. */
async function readText(request: Request): Promise<string> {
  if (!request.headers.has("content-type")) return request.text();
  const file = (await request.formData()).get("file") as File;
  assert.equal(file.name, "page.txt");
  return file.text();
}

for (const [name, fill] of Object.entries(REUSED_BODIES))
  test(`a caller may reuse ${name} while its call waits`, async (t) => {
    const limits = [tokenBucket({ capacity: 10, refill: "1/s" })];
    const limiter = createLimiter({ policies: { api: { limits } } });
    t.onTestFinished(() => limiter.close());
    const echo: typeof fetch = async (url, init) =>
      new Response(await readText(new Request(url, init)));
    const limited = limitFetch({ limiter, policy: "api", key: "us", fetch: echo });
    const post = async (text: string) =>
      (await limited("https://api.example.com", { method: "POST", body: fill(text) })).text();

    assert.deepEqual(await Promise.all([post("oldest"), post("newest")]), ["oldest", "newest"]);
  });
