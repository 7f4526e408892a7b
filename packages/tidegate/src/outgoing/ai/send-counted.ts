// Sends one HTTP request to a language model under a budget, and reads its usage while the response passes through.

import { isWebStream, withBody } from "../response-body.ts";
import { type Api, readOutputSettings } from "./apis/apis.ts";
import { EventParser } from "./apis/event-parser.ts";
import type { SentRequest } from "./ask-for-usage.ts";
import type { Budget } from "./budget.ts";
import { DeniedCall } from "./denied-call.ts";
import { hideUsage } from "./hide-usage.ts";
import type { Json } from "./json.ts";
import type { Failure } from "./provider-failure.ts";
import type { UsageReport } from "./response-tally.ts";
import type { Turn } from "./turn.ts";

/** A request to a known API. */
interface ModelHttpCall {
  readonly request: { readonly headers: Headers; readonly signal?: AbortSignal | null | undefined };
  /** The parsed body; undefined if it is no JSON object. */
  readonly body: Json;
  readonly send: () => Promise<SentRequest>;
}

/** Reserves the estimate of a call, sends it, and charges its actual usage when the response has been read. */
export async function sendCounted(
  budget: Budget,
  api: Api,
  { request, body, send }: ModelHttpCall,
): Promise<Response> {
  if (body === undefined) {
    return new DeniedCall(400, "The body must be a JSON object.", null).toResponse(api);
  }

  const model = typeof body.model === "string" ? body.model : "";
  const outputSettings = readOutputSettings(api, body);
  // A "turn" is the permission to send. Ending it settles the cost.
  const turn = await budget.open({
    call: { model, body, headers: request.headers },
    prompt: body,
    ...outputSettings,
    signal: request.signal ?? undefined,
  });
  if (turn instanceof DeniedCall) return turn.toResponse(api);

  try {
    const sent = await send();
    const response = withWebBody(sent.response);
    await turn.pauseIfAsked(response);

    if (!response.ok || response.body === null) {
      // An error may quote the model's output, which is then charged.
      const responseBody = await response.clone().text().catch(String);
      const failure = { statusCode: response.status, responseBody };
      await turn.end({ isComplete: false, failure });
      return response;
    }

    const contentType = response.headers.get("content-type");
    const isStream =
      contentType === null ? outputSettings.isStream : /event-stream|ndjson/.test(contentType);
    const metered = meterBody(response.body, turn, { isStream, read: api.createReader(body) });
    if (!isStream || !sent.hasAddedUsage) return withBody(response, metered);

    const shortened = withBody(response, hideUsage(metered));
    shortened.headers.delete("content-length");
    return shortened;
  } catch (error) {
    await turn.end({ isComplete: false, failure: error as Failure });
    throw error;
  }
}

/** Returns a copy of a body. Its events are recorded as they pass through, and its end settles the call's cost. */
function meterBody(
  body: ReadableStream<Uint8Array>,
  turn: Turn,
  { isStream, read }: { isStream: boolean; read: (event: Json) => UsageReport },
): ReadableStream<Uint8Array> {
  const parser = new EventParser(
    { isStream },
    {
      onEvent: (event) => turn.record(event, read),
      // OpenAI's client cancels the stream at its last line, which must not look like an abort.
      onDone: () => turn.end({ isComplete: true }),
    },
  );
  return turn.endWithStream(body, {
    sizeOf: (chunk) => chunk.length,
    onChunk: (chunk) => parser.push(chunk),
    afterLastChunk: () => parser.end(),
  });
}

/** The body of node-fetch is a stream of Node, which the constructor of Response converts to a standard one. */
function withWebBody(response: Response): Response {
  const { body } = response;
  return !body || isWebStream(body) ? response : withBody(response, body);
}
