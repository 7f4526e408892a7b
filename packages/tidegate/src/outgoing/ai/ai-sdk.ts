// The adapter for the Vercel AI SDK.

import type { ResponseHead } from "../pauses/quota-headers.ts";
import { textsOf } from "./apis/apis.ts";
import { anthropicTokens, openAiTokens } from "./apis/usage-formats.ts";
import { Budget, type Turn } from "./budget.ts";
import { DeniedCall, type Failure } from "./denied-call.ts";
import type { BudgetOptions } from "./options.ts";
import type { UsageReport } from "./token-meter.ts";
import { countOf, type Json, listOf, type Tokens } from "./tokens.ts";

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
      inTurn(budget, call, false, async (turn) => {
        const result = await call.doGenerate();
        await turn.follow(responseOf(result));
        turn.record(result, readPart);
        await turn.end(true);
        return result;
      }),
    wrapStream: (call) =>
      inTurn(budget, call, true, async (turn) => {
        const result = await call.doStream();
        await turn.follow(responseOf(result));
        const size = (part: Json) => PART_BYTES + (part.delta?.length ?? 0);
        const stream = turn.watch(result.stream, size, (part = {}) => turn.record(part, readPart));
        return { ...result, stream };
      }),
  };
}

async function inTurn<Result>(
  budget: Budget,
  { params, model }: AiSdkCall,
  isStream: boolean,
  send: (turn: Turn) => Promise<Result>,
): Promise<Result> {
  const { prompt, tools, responseFormat, maxOutputTokens, abortSignal, headers } = params as Json;
  const given = Object.entries<string>(headers ?? {}).filter(([, value]) => value !== undefined);
  const turn = await budget.open({
    call: { model: model.modelId, body: params as Json, headers: new Headers(given) },
    prompt: [prompt, tools, responseFormat],
    bound: countOf(maxOutputTokens) || undefined,
    answers: 1,
    isStream,
    signal: abortSignal,
  });
  if (turn instanceof DeniedCall) throw turn;
  return send(turn).catch(async (error: Failure) => {
    // A denial of another budget, around the same model, is not the provider's.
    if (error?.statusCode !== undefined && !(error instanceof DeniedCall))
      await turn.follow({ status: error.statusCode, headers: new Headers(error.responseHeaders) });
    await turn.end(false, error);
    throw error;
  });
}

function responseOf({ response }: Json): ResponseHead {
  return { status: 200, headers: new Headers(response?.headers) };
}

/** Reads a part of a stream, or the result of a call without one. */
function readPart({
  delta,
  content,
  error,
  usage,
  finishReason,
  modelId,
  response,
}: Json): UsageReport {
  if (usage === undefined) return { text: delta, error, model: modelId };
  const hasFailed = ["error", "interrupted"].includes(finishReason?.unified);
  return {
    text: textsOf(content),
    model: response?.modelId,
    usage: readTokens(usage),
    // The Responses API reports a usage only at its end.
    isFinal: !hasFailed || usage.raw?.input_tokens_details !== undefined,
    // The SDK also ends a cut stream with a reason, but the provider has sent none. A result with content is whole.
    finishReason:
      !hasFailed && (finishReason?.raw || textsOf(content)) ? finishReason?.unified : undefined,
  };
}

/** The SDK's numbers lack the lifetime of cache writes, an advisor's tokens, sound, and some servers' reasoning. */
function readTokens({ inputTokens, outputTokens, raw }: Json): Tokens {
  if (raw?.cache_creation || raw?.iterations) return anthropicTokens(raw);
  if (raw?.prompt_tokens !== undefined) return openAiTokens(raw);
  const audioOf = (ofGoogle: Json) =>
    countOf(listOf(ofGoogle).find(({ modality }) => modality === "AUDIO")?.tokenCount);
  return {
    input: countOf(inputTokens?.total),
    output: countOf(outputTokens?.total),
    cacheRead: countOf(inputTokens?.cacheRead),
    cacheWrite: countOf(inputTokens?.cacheWrite),
    audioInput: audioOf(raw?.promptTokensDetails),
    audioOutput: audioOf(raw?.candidatesTokensDetails),
  };
}
