// A budget for calls to language models, as a middleware of the Vercel AI SDK. It reserves an estimate before each
// call, and settles it with the usage in the SDK's result or stream.

import { asRecord } from "../../platform/untyped.ts";
import type { ResponseHead } from "../pauses/quota-headers.ts";
import { readSdkPart } from "./apis/ai-sdk-reader.ts";
import { Budget } from "./budget.ts";
import { DeniedCall } from "./denied-call.ts";
import { countOf } from "./json.ts";
import type { BudgetOptions } from "./options.ts";
import type { Failure } from "./provider-failure.ts";
import type { ModelRequest } from "./token-meter.ts";
import type { Turn } from "./turn.ts";

/** The fields of a call of the AI SDK that the middleware reads. */
export interface AiSdkCall {
  readonly params: object;
  readonly model: { readonly modelId: string };
}

/** A middleware for `wrapLanguageModel` of the AI SDK. */
export interface LanguageModelLimit {
  readonly specificationVersion: "v4";
  wrapGenerate<Result>(call: AiSdkCall & { doGenerate(): PromiseLike<Result> }): Promise<Result>;
  wrapStream<Result extends { stream: ReadableStream }>(
    call: AiSdkCall & { doStream(): PromiseLike<Result> },
  ): Promise<Result>;
}

/** The fields of the SDK's `params` that the estimate needs. */
interface SdkParams {
  readonly prompt?: unknown;
  readonly tools?: unknown;
  readonly responseFormat?: unknown;
  readonly maxOutputTokens?: number;
  readonly headers?: Record<string, string | undefined>;
  readonly abortSignal?: AbortSignal;
}

/** The field of a result, with or without a stream, that shows the provider's rate limits. */
interface SdkResult {
  readonly response?: { readonly headers?: Record<string, string> };
}

/** Bytes of a part of a stream in memory, without its text. */
const PART_BYTES = 64;

/**
 * Creates a middleware with a budget: `wrapLanguageModel({ model, middleware: limitLanguageModel(options) })`. A denial
 * is thrown as an APICallError with status 429, which the SDK retries after its wait.
 * @throws TidegateError INVALID_OPTION with the option's name, or UNKNOWN_POLICY.
 * @example
 * const middleware = limitLanguageModel({ limiter, budgets: { policy: "chat", key: "user:42" } });
 * const model = wrapLanguageModel({ model: openai("my-model"), middleware });
 * @experimental
 */
export function limitLanguageModel<Name extends string>(
  options: BudgetOptions<Name>,
): LanguageModelLimit {
  const budget = new Budget("limitLanguageModel", options);

  return {
    specificationVersion: "v4",

    wrapGenerate: (call) =>
      sendWithBudget(budget, call, { isStream: false }, async (turn) => {
        const result = await call.doGenerate();
        await turn.pauseIfAsked(responseOf(result));

        turn.record(result, readSdkPart);
        await turn.end({ isComplete: true });
        return result;
      }),

    wrapStream: (call) =>
      sendWithBudget(budget, call, { isStream: true }, async (turn) => {
        const result = await call.doStream();
        await turn.pauseIfAsked(responseOf(result));

        const stream = turn.endWithStream<{ readonly delta?: string }>(result.stream, {
          sizeOf: (part) => PART_BYTES + (part.delta?.length ?? 0),
          onChunk: (part) => turn.record(part, readSdkPart),
        });
        return { ...result, stream };
      }),
  };
}

/**
 * Reserves the estimate of a call, and runs `send` if the budget allows it.
 * @param send must end the turn, which settles the cost, unless it rejects.
 */
async function sendWithBudget<Result>(
  budget: Budget,
  call: AiSdkCall,
  { isStream }: { isStream: boolean },
  send: (turn: Turn) => Promise<Result>,
): Promise<Result> {
  const turn = await budget.open({ ...readRequest(call), isStream });
  if (turn instanceof DeniedCall) throw turn;

  return send(turn).catch(async (error: Failure) => {
    // A DeniedCall has a status too, but it comes from another budget around the same model, and not from the provider.
    if (error?.statusCode !== undefined && !(error instanceof DeniedCall)) {
      await turn.pauseIfAsked({
        status: error.statusCode,
        headers: new Headers(error.responseHeaders),
      });
    }

    await turn.end({ isComplete: false, failure: error });
    throw error;
  });
}

function readRequest({ params, model }: AiSdkCall): Omit<ModelRequest, "isStream"> {
  const { prompt, tools, responseFormat, maxOutputTokens, headers, abortSignal }: SdkParams =
    params;
  return {
    call: { model: model.modelId, body: asRecord(params), headers: toHeaders(headers) },
    prompt: [prompt, tools, responseFormat],
    // A maximum of 0 counts as not set.
    maxOutput: countOf(maxOutputTokens) || undefined,
    // The SDK has no option that asks for several answers.
    answers: 1,
    signal: abortSignal,
  };
}

function toHeaders(fields: SdkParams["headers"]): Headers {
  const headers = new Headers();
  for (const [name, value] of Object.entries(fields ?? {})) {
    if (value !== undefined) headers.append(name, value);
  }
  return headers;
}

/** The SDK shows no status for a successful call, but it has the provider's headers. */
function responseOf(result: unknown): ResponseHead {
  const { response }: SdkResult = asRecord(result);
  return { status: 200, headers: new Headers(response?.headers) };
}
