// A stand-in for a provider. It needs no key and costs nothing. Words in the prompt choose its behaviour:
//
//   #words=50   the length of the answer; default 12       #cut      the body ends halfway
//   #pace=20    milliseconds for each word; default 0      #break    the connection breaks halfway
//   #busy       status 429, with a wait of 30 s            #error    an error event, halfway
//   #down       status 500                                 #stall    it stops halfway, and stays connected

import { createServer, type Server, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { FORMATS, type Format } from "./model-events.ts";

/** Every prompt has this many tokens. */
export const INPUT = { input: 30, cached: 10 };

/** @param onTokens receives the tokens that a provider would bill, as they are used. */
export function createModelServer(onTokens: (tokens: number) => void = () => {}): Server {
  return createServer(async (request, response) => {
    const sendJson = (status: number, body: object, headers = {}) =>
      response
        .writeHead(status, { "content-type": "application/json", ...headers })
        .end(JSON.stringify(body));
    const fail = (status: number, message: string, headers = {}) =>
      sendJson(status, { type: "error", error: { type: "api_error", message } }, headers);
    try {
      const sent = await text(request);
      const formatOf = FORMATS.get(request.url!.split("?")[0]!);
      if (formatOf === undefined) return fail(404, "There is no such API.");
      if (sent.includes("#busy"))
        return fail(429, "The provider is busy.", { "retry-after": "30" });
      if (sent.includes("#down")) return fail(500, "The provider is down.");
      const body = JSON.parse(sent);
      const number = (name: string) => Number(new RegExp(`#${name}=(\\d{1,4})`).exec(sent)?.[1]);
      const max = body.max_completion_tokens ?? body.max_tokens ?? body.max_output_tokens ?? 4_096;
      const words = Array.from({ length: Math.min(number("words") || 12, max) }, () => "sea ");
      const format = formatOf({
        model: body.model,
        words,
        ...INPUT,
        wantsUsage: body.stream_options?.include_usage,
      });
      onTokens(INPUT.input + (body.stream ? 0 : words.length));
      if (!body.stream) return sendJson(200, format.whole);
      const ending = /#(cut|break|error|stall)/.exec(sent)?.[1];
      return await stream(response, format, { ending, paceMs: number("pace"), onTokens });
    } catch {
      return fail(400, "The request is invalid.");
    }
  });
}

interface Manner {
  readonly ending: string | undefined;
  readonly paceMs: number;
  readonly onTokens: (tokens: number) => void;
}

async function stream(
  response: ServerResponse,
  format: Format,
  { ending, paceMs, onTokens }: Manner,
) {
  const send = (event: object | string) => {
    const name = typeof event === "object" && "type" in event ? `event: ${event.type}\n` : "";
    response.write(`${name}data: ${typeof event === "string" ? event : JSON.stringify(event)}\n\n`);
  };
  response.writeHead(200, { "content-type": "text/event-stream" });
  format.start.forEach(send);
  for (const word of format.words.slice(0, ending ? format.words.length / 2 : undefined)) {
    if (paceMs > 0) await setTimeout(paceMs);
    if (response.destroyed) return;
    onTokens(1);
    send(word);
  }
  if (ending === undefined) format.end.forEach(send);
  if (ending === "error") send(format.error);
  if (ending === "break") response.socket?.end();
  else if (ending !== "stall") response.end();
}
