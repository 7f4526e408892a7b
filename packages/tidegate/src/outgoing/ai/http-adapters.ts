// The adapters that see HTTP: a fetch, and a middleware for Anthropic's client.

import { validateFunction } from "../../middleware/core/options/options.ts";
import { validateWord } from "../../options/options.ts";
import { type AnyFetch, copyFetchArguments, mergeFetchArguments } from "../fetch-arguments.ts";
import { isWebStream, withBody } from "../watch-stream.ts";
import { APIS, type Api, FREE_PATH, readOutputSettings } from "./apis/apis.ts";
import { Budget } from "./budget.ts";
import { DeniedCall, type Failure } from "./denied-call.ts";
import type { BudgetOptions } from "./options.ts";
import type { Json } from "./tokens.ts";

/** Options of `limitAnthropic`. */
export interface HttpBudgetOptions<Name extends string = string> extends BudgetOptions<Name> {
  /** For a POST that no budget counts, such as one for an image: "pass" with a warning (default), or "reject". */
  readonly otherPaths?: "pass" | "reject";
}

/** Options of `limitModelFetch`. */
export interface ModelFetchOptions<Name extends string = string> extends HttpBudgetOptions<Name> {
  /** Sends the requests. Default: the global `fetch` as it is now, so the result can replace it. */
  readonly fetch?: AnyFetch;
}

/** The fields of a request of Anthropic's client that the middleware reads. */
export interface AnthropicRequest {
  readonly url: string;
  readonly method?: string | undefined;
  readonly headers: Headers;
  readonly body?: unknown;
  readonly signal?: AbortSignal | null | undefined;
}

/** The longest event, or body without events, that is parsed. The usage in a longer one counts as missing. */
const MAX_EVENT_LENGTH = 2 ** 24;
const DONE = "[DONE]";

/**
 * Creates a `fetch` with a budget: it counts the tokens of Chat Completions, Responses, embeddings, Anthropic's
 * Messages and Ollama's own API. A denial is a response with status 429. To count only calls, use `limitFetch`.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * const openai = new OpenAI({ fetch: limitModelFetch({ limiter, budgets: { policy: "chat", key: "user:42" } }) });
 * @experimental
 */
export function limitModelFetch<Name extends string>(
  options: ModelFetchOptions<Name>,
): typeof fetch {
  const exchange = createExchange("limitModelFetch", options, ["fetch"]);
  validateFunction("fetch", options.fetch);
  const send = (options.fetch ?? fetch) as typeof fetch;
  return async (...given) => {
    const [input, init] = copyFetchArguments(...given);
    const { body, headers, ...target } = mergeFetchArguments(input, init);
    const request = { ...target, headers: new Headers(headers) };
    let sent: Parameters<typeof fetch> = [input, init];
    const readBody = () => {
      if (typeof body === "string") return body;
      // Other bodies can be read only once.
      const whole = new Request(input, init);
      sent = [whole, { ...init, body: null }];
      return whole.clone().text();
    };
    return exchange(request, readBody, () => send(...sent));
  };
}

/**
 * Creates a middleware with a budget: `new Anthropic({ middleware: [limitAnthropic(options)] })`.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * const budget = limitAnthropic({ limiter, budgets: { policy: "chat", key: "user:42" } });
 * const client = new Anthropic({ middleware: [budget] });
 * @experimental
 */
export function limitAnthropic<Name extends string>(
  options: HttpBudgetOptions<Name>,
): <Sent extends AnthropicRequest>(
  request: Sent,
  next: (request: Sent) => Promise<Response>,
) => Promise<Response> {
  const exchange = createExchange("limitAnthropic", options);
  return (request, next) =>
    exchange(
      request,
      () => request.body,
      () => next(request),
    );
}

function createExchange(owner: string, options: HttpBudgetOptions, extraOptions: string[] = []) {
  const budget = new Budget(owner, options, ["otherPaths", ...extraOptions]);
  const otherPaths = validateWord("otherPaths", options.otherPaths ?? "pass", ["pass", "reject"]);
  return async (
    request: AnthropicRequest,
    readBody: () => unknown,
    send: () => Promise<Response>,
  ) => {
    if (request.method?.toUpperCase() !== "POST") return send();
    const path = new URL(request.url, "http://localhost").pathname.replace(/\/$/, "");
    const api = APIS.find((candidate) => candidate.path.test(path));
    if (api !== undefined) return sendCounted(budget, api, request, parse(await readBody()), send);
    if (FREE_PATH.test(path)) return send();
    const notCounted = `A POST to …/${path.split("/").at(-1)} is not counted against any budget.`;
    if (otherPaths === "reject")
      return new DeniedCall(400, notCounted, null).toResponse(/\/api\/\w+$/.test(path));
    budget.warn("TIDEGATE_NOT_COUNTED", `${notCounted} To reject it, set otherPaths: "reject".`);
    return send();
  };
}

async function sendCounted(
  budget: Budget,
  api: Api,
  request: AnthropicRequest,
  body: Json,
  send: () => Promise<Response>,
): Promise<Response> {
  if (body === undefined)
    return new DeniedCall(400, "The body must be a JSON object.", null).toResponse(api.isOllama);
  const signal = request.signal ?? undefined;
  const model = typeof body.model === "string" ? body.model : "";
  const call = { model, body, headers: request.headers };
  const output = readOutputSettings(api, body);
  const turn = await budget.open({ call, prompt: body, ...output, signal });
  if (turn instanceof DeniedCall) return turn.toResponse(api.isOllama);
  try {
    const response = withWebBody(await send());
    await turn.follow(response);
    if (!response.ok || response.body === null) {
      const responseBody = await response.clone().text().catch(String);
      await turn.end(false, { statusCode: response.status, responseBody });
      return response;
    }
    const read = api.reader(body);
    const type = response.headers.get("content-type");
    const isStream = type === null ? output.isStream : /event-stream|ndjson/.test(type);
    const see = createEventReader(isStream, (event) =>
      // OpenAI's client cancels the stream at this mark, which must not look like an abort.
      event === DONE ? turn.end(true) : turn.record(event, read),
    );
    const watched = turn.watch<Uint8Array>(response.body, (chunk) => chunk.length, see);
    return withBody(response, watched);
  } catch (error) {
    await turn.end(false, error as Failure);
    throw error;
  }
}

/** The body of node-fetch is a stream of Node, which the constructor of Response converts. */
function withWebBody(response: Response): Response {
  const { body } = response;
  return !body || isWebStream(body) ? response : withBody(response, body);
}

/** Returns a function for the chunks of a body; without a chunk, the body is over. A stream has an event a line. */
function createEventReader(
  isStream: boolean,
  onEvent: (event: Json) => void,
): (chunk?: Uint8Array) => void {
  const decoder = new TextDecoder();
  /** The unfinished line; undefined if it is too long. */
  let line: string | undefined = "";
  const finish = () => {
    const data = isStream ? line?.replace(/^data:/, "").trim() : line;
    const event = data === DONE ? DONE : parse(data);
    line = "";
    if (event !== undefined) onEvent(event);
  };
  return (chunk) => {
    if (chunk === undefined) return finish();
    const text = decoder.decode(chunk, { stream: true });
    for (const [index, piece] of (isStream ? text.split(/[\r\n]/) : [text]).entries()) {
      if (index > 0) finish();
      line =
        line === undefined || line.length + piece.length > MAX_EVENT_LENGTH
          ? undefined
          : line + piece;
    }
  };
}

/** Returns the object in a JSON text; undefined for anything else. */
function parse(text: unknown): Json {
  try {
    return typeof text === "string" && /^\s*\{/.test(text) ? JSON.parse(text) : undefined;
  } catch {
    return undefined;
  }
}
