// Reads the arguments of `fetch`, for the wrappers that send them later.

export type FetchArguments = Parameters<typeof fetch>;

/** The global `fetch`, or that of a library such as undici or node-fetch. */
// biome-ignore lint/suspicious/noExplicitAny: each library has its own types for a request.
export type AnyFetch = (input: any, init?: any) => Promise<Pick<Response, "status" | "ok">>;

/** `fetch` reads its arguments at once, so a caller may change them for its next call while this one waits. */
export function copyFetchArguments(
  input: FetchArguments[0],
  init?: FetchArguments[1],
): FetchArguments {
  const target = input instanceof URL ? new URL(input) : input;
  // The fields of a Request are getters, which a copy would lose.
  if (!init || Object.getPrototypeOf(init) !== Object.prototype) return [target, init];
  const { headers, body } = init;
  const copy = { ...init };
  if (headers) copy.headers = Symbol.iterator in headers ? new Headers(headers) : { ...headers };
  if (body instanceof URLSearchParams) copy.body = new URLSearchParams(body);
  return [target, copy];
}

/** Merges the arguments as `fetch` does, without using up the body. */
export function mergeFetchArguments(input: FetchArguments[0], init: FetchArguments[1]) {
  const given = typeof input === "object" && "url" in input ? input : undefined;
  const {
    method = given?.method ?? "GET",
    headers = given?.headers ?? {},
    signal = given?.signal,
  } = init ?? {};
  return {
    url: given?.url ?? String(input),
    method,
    headers,
    body: init?.body ?? given?.body,
    signal: signal ?? undefined,
  };
}
