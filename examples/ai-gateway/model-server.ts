// A stand-in for a provider. It needs no key and costs nothing. Words in the prompt choose its behaviour:
//
//   #words=50   the length of the answer; default 12       #cut      the body ends halfway
//   #pace=20    milliseconds for each word; default 0      #break    the connection breaks halfway
//   #busy       status 429, with a wait of 30 s            #error    an error event, halfway
//   #down       status 500                                 #stall    it stops halfway, and stays connected

import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { setImmediate, setTimeout } from "node:timers/promises";
import { pathOf, sendJson } from "./http.ts";
import { FORMATS, type Format } from "./model-events.ts";

/** Every prompt has this many tokens. */
export const INPUT = { input: 30, cached: 10 };

const DEFAULT_WORDS = 12;
const DEFAULT_MAX_TOKENS = 4_096;

/** Receives the tokens that a provider would bill, as they are used. */
type TokenListener = (tokens: number) => void;

/** The behaviour that a prompt has chosen. */
interface Directives {
  readonly wordCount: number;
  readonly paceMs: number;
  readonly fault: string | undefined;
}

export function createModelServer(onTokens: TokenListener = () => {}): Server {
  return createServer((request, response) =>
    respond(request, response, onTokens).catch(() =>
      sendError(response, 400, "The request is invalid."),
    ),
  );
}

async function respond(
  request: IncomingMessage,
  response: ServerResponse,
  onTokens: TokenListener,
) {
  const json = await text(request);
  const formatCompletion = FORMATS.get(pathOf(request));
  if (formatCompletion === undefined) return sendError(response, 404, "There is no such API.");
  if (json.includes("#busy"))
    return sendError(response, 429, "The provider is busy.", { "retry-after": "30" });
  if (json.includes("#down")) return sendError(response, 500, "The provider is down.");

  const body = JSON.parse(json);
  const directives = parseDirectives(json);
  const maxTokens =
    body.max_completion_tokens ?? body.max_tokens ?? body.max_output_tokens ?? DEFAULT_MAX_TOKENS;
  const words = Array.from({ length: Math.min(directives.wordCount, maxTokens) }, () => "sea ");
  const wantsUsage = body.stream_options?.include_usage;
  const format = formatCompletion({ model: body.model, words, ...INPUT, wantsUsage });

  if (body.stream) {
    onTokens(INPUT.input);
    await sendStream(response, format, directives, onTokens);
  } else {
    onTokens(INPUT.input + words.length);
    sendJson(response, 200, format.whole);
  }
}

function parseDirectives(json: string): Directives {
  const readNumber = (name: string) =>
    Number(new RegExp(`#${name}=(\\d{1,4})`).exec(json)?.[1] ?? 0);

  return {
    wordCount: readNumber("words") || DEFAULT_WORDS,
    paceMs: readNumber("pace"),
    fault: /#(?<fault>cut|break|error|stall)/.exec(json)?.groups?.fault,
  };
}

async function sendStream(
  response: ServerResponse,
  format: Format,
  { fault, paceMs }: Directives,
  onTokens: TokenListener,
) {
  response.writeHead(200, { "content-type": "text/event-stream" });
  for (const event of format.start) sendEvent(response, event);

  const wordEvents = fault ? format.words.slice(0, format.words.length / 2) : format.words;
  for (const event of wordEvents) {
    if (paceMs > 0) await setTimeout(paceMs);
    if (response.destroyed) return;
    onTokens(1);
    sendEvent(response, event);
  }

  switch (fault) {
    case "stall":
      break;
    case "break":
      // Node sends the events only after this tick, and drops them if the socket has ended by then.
      await setImmediate();
      response.socket?.end();
      break;
    case "cut":
      response.end();
      break;
    case "error":
      sendEvent(response, format.error);
      response.end();
      break;
    default:
      for (const event of format.end) sendEvent(response, event);
      response.end();
  }
}

function sendEvent(response: ServerResponse, event: object | string): void {
  const nameLine = typeof event === "object" && "type" in event ? `event: ${event.type}\n` : "";
  const data = typeof event === "string" ? event : JSON.stringify(event);
  response.write(`${nameLine}data: ${data}\n\n`);
}

function sendError(response: ServerResponse, status: number, message: string, headers = {}): void {
  sendJson(response, status, { type: "error", error: { type: "api_error", message } }, headers);
}
