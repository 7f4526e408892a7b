// Replaces the body of a response from `fetch`, without a visible change to the rest of it.

import { hasField } from "../platform/untyped.ts";

/** Whether a body is a standard ReadableStream. That of node-fetch is a stream of Node instead. */
export function isWebStream(body: unknown): boolean {
  return hasField(body, "getReader");
}

/** The fields that the constructor of Response cannot set, or not to every value that a server may send. */
const COPIED_FIELDS = ["status", "statusText", "ok", "url", "redirected", "type"] as const;

const MAX_CONSTRUCTOR_STATUS = 599;

/** Returns a response that looks like the original, and so do its clones, but has another body. */
export function withBody(original: Response, body: ReadableStream<Uint8Array>): Response {
  const fields = Object.fromEntries(COPIED_FIELDS.map((name) => [name, { value: original[name] }]));

  function withFields(copy: Response): Response {
    const clone = () => withFields(Response.prototype.clone.call(copy));
    return Object.defineProperties(copy, { ...fields, clone: { value: clone, writable: true } });
  }

  const status = Math.min(original.status, MAX_CONSTRUCTOR_STATUS);
  return withFields(new Response(body, { status, headers: original.headers }));
}
