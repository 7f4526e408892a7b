// Reads the arguments of `fetch`, for the wrappers that send them later.

export type FetchArguments = Parameters<typeof fetch>;

/** The global `fetch`, or that of a library such as undici or node-fetch. */
// biome-ignore lint/suspicious/noExplicitAny: each library has its own types for a request.
export type AnyFetch = (input: any, init?: any) => Promise<Pick<Response, "status" | "ok">>;

/**
 * Copies the mutable parts of the arguments. The real `fetch` reads them at once, so a caller may reuse and change them
 * for its next call while this one still waits for its turn.
 */
export function copyFetchArguments(
  input: FetchArguments[0],
  init?: FetchArguments[1],
): FetchArguments {
  const target = input instanceof URL ? new URL(input) : input;

  // `init` may be a Request, whose fields are getters that a copy would lose. So copy only plain objects.
  if (!init || Object.getPrototypeOf(init) !== Object.prototype) return [target, init];

  const { headers, body } = init;
  const copy = { ...init };
  if (headers) {
    copy.headers = Symbol.iterator in headers ? new Headers(headers) : { ...headers };
  }
  if (body) copy.body = copyBody(body);
  return [target, copy];
}

type Body = NonNullable<RequestInit["body"]>;

/** Strings and blobs cannot change, and a stream cannot be reused, so those are returned as they are. */
function copyBody(body: Body): Body {
  if (body instanceof URLSearchParams) return new URLSearchParams(body);
  if (body instanceof ArrayBuffer) return body.slice(0);
  if (ArrayBuffer.isView(body)) {
    return new Uint8Array(body.buffer, body.byteOffset, body.byteLength).slice();
  }
  if (body instanceof FormData) {
    const form = new FormData();
    for (const [name, value] of body) form.append(name, value);
    return form;
  }
  return body;
}

/** Merges the arguments as `fetch` does: `init` overrides the fields of a Request. It does not use up the body. */
export function mergeFetchArguments(input: FetchArguments[0], init: FetchArguments[1]) {
  // Not `instanceof`, because libraries have Request classes of their own.
  const request = typeof input === "object" && "url" in input ? input : undefined;

  // Only undefined falls back to the Request: `signal: null` removes its signal.
  const {
    method = request?.method ?? "GET",
    headers = request?.headers ?? {},
    signal = request?.signal,
  } = init ?? {};

  return {
    url: request?.url ?? String(input),
    method,
    headers,
    body: init?.body ?? request?.body,
    signal: signal ?? undefined,
  };
}
