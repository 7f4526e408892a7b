// Budgets for calls to language models at the level of HTTP: a `fetch`, and a middleware for Anthropic's client. Both
// recognise the API by its path, reserve an estimate, and read the actual usage while the response passes through.

import { validateFunction, validateWord } from "../../options/options.ts";
import { type AnyFetch, copyFetchArguments, mergeFetchArguments } from "../fetch-arguments.ts";
import { APIS, NO_MODEL_PATH, OLLAMA_PATH, PAID_PATHS } from "./apis/apis.ts";
import { UsageAsker } from "./ask-for-usage.ts";
import { Budget } from "./budget.ts";
import { DeniedCall } from "./denied-call.ts";
import { parseObject } from "./json.ts";
import type { BudgetOptions } from "./options.ts";
import { sendCounted } from "./send-counted.ts";

/** Options of `limitAnthropic`. */
export interface HttpBudgetOptions<Name extends string = string> extends BudgetOptions<Name> {
  /**
   * For a POST that no budget counts: "pass" with a warning, or "reject". By default, it passes, unless it costs money
   * as an image does, and a budget counts money.
   */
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

type Send = () => Promise<Response>;

/** An HTTP request that has not been sent yet. */
interface HttpCall {
  readonly request: Omit<AnthropicRequest, "body">;
  /** Sends the request with its body unread. */
  readonly passOn: Send;
  /** Returns the body, or a promise of it. Reading may use the body up, so the request then needs another `send`. */
  readonly openBody: () => { readonly body: unknown; readonly send: Send };
  /** Sends a copy of the request with another body. Absent if the adapter has no API that needs it. */
  readonly sendWith?: (text: string) => Promise<Response>;
}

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
  const intercept = createInterceptor("limitModelFetch", options, ["fetch"]);
  validateFunction("fetch", options.fetch);
  const innerFetch = (options.fetch ?? fetch) as typeof fetch;

  return async (...given) => {
    const [input, init] = copyFetchArguments(...given);
    const { url, method, signal, headers, body } = mergeFetchArguments(input, init);
    const request = { url, method, signal, headers: new Headers(headers) };

    const passOn = () => innerFetch(input, init);
    const openBody = () => {
      if (typeof body === "string") return { body, send: passOn };

      // Other bodies can be read only once. So move the body into a Request, read a clone, and send the original.
      const original = new Request(input, init);
      const send = () => innerFetch(original, { ...init, body: null });
      return { body: original.clone().text(), send };
    };
    const sendWith = (text: string) =>
      innerFetch(input, withOtherBody(init, request.headers, text));
    return intercept({ request, passOn, openBody, sendWith });
  };
}

function withOtherBody(init: RequestInit | undefined, headers: Headers, body: string): RequestInit {
  // `init` may be a Request, whose fields are getters that a copy would lose.
  const copy = { ...init, method: "POST", body };
  if (init?.signal) copy.signal = init.signal;

  const otherHeaders = new Headers(headers);
  otherHeaders.delete("content-length");
  return { ...copy, headers: otherHeaders };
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
  const intercept = createInterceptor("limitAnthropic", options);
  return (request, next) => {
    const passOn = () => next(request);
    return intercept({ request, passOn, openBody: () => ({ body: request.body, send: passOn }) });
  };
}

/** Creates a function that counts a request if it runs a model through a known API, and else passes or rejects it. */
function createInterceptor(
  owner: string,
  options: HttpBudgetOptions,
  extraOptions: string[] = [],
): (call: HttpCall) => Promise<Response> {
  const budget = new Budget(owner, options, ["otherPaths", ...extraOptions]);
  const { otherPaths } = options;
  if (otherPaths !== undefined) validateWord("otherPaths", otherPaths, ["pass", "reject"]);

  const usageAsker = new UsageAsker();

  return async ({ request, passOn, openBody, sendWith }) => {
    if (request.method?.toUpperCase() !== "POST") return passOn();

    // The base only lets a relative URL be parsed.
    const path = new URL(request.url, "http://localhost").pathname.replace(/\/$/, "");
    const api = APIS.find((candidate) => candidate.path.test(path));
    if (api !== undefined) {
      const opened = openBody();
      const text = (await opened.body) as string;
      const body = parseObject(text);
      const send = async () =>
        api.hasOptionalUsage && sendWith
          ? usageAsker.send({ ...request, text, body, send: opened.send, sendWith })
          : { response: await opened.send(), hasAddedUsage: false };
      return sendCounted(budget, api, { request, send, body });
    }
    if (NO_MODEL_PATH.test(path)) return passOn();

    const notCounted = `A POST to …/${path.split("/").at(-1)} is not counted against any budget.`;
    const isPaid = otherPaths === undefined && PAID_PATHS.some((paid) => paid.test(path));
    if (isPaid && (await budget.mayCountMoney())) {
      const message = `${notCounted} It would escape the budget of money. To allow that, set otherPaths: "pass".`;
      return new DeniedCall(400, message, null).toResponse({ isOllama: false });
    }
    if (otherPaths === "reject") {
      return new DeniedCall(400, notCounted, null).toResponse({ isOllama: OLLAMA_PATH.test(path) });
    }
    budget.reporter.warn(
      "TIDEGATE_NOT_COUNTED",
      `${notCounted} To reject it, set otherPaths: "reject".`,
    );
    return passOn();
  };
}
