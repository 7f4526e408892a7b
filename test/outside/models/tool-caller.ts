// A stand-in for a model that reasons and calls the tool `weather`, which the tiny model cannot do. It answers with
// words when a request has the tool's result.

import { createServer, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { FORMATS } from "../../../examples/ai-gateway/model-events.ts";

/** The usage of each answer. */
export const TURN = { input: 30, output: 8 };
const RESULT = "cloudless";
const call = { name: "weather", arguments: '{"today":true}' };
const tool_calls = [{ id: "call_1", type: "function", function: call }];

/** By path: the fields that make a whole answer a call of the tool. */
const CALLS: Record<string, object> = {
  "/v1/chat/completions": {
    choices: [
      {
        index: 0,
        message: { role: "assistant", content: null, tool_calls },
        finish_reason: "tool_calls",
      },
    ],
  },
  "/v1/responses": {
    output: [
      { type: "reasoning", id: "rs_1", summary: [], encrypted_content: "secret" },
      { type: "function_call", id: "fc_1", call_id: "call_1", status: "completed", ...call },
    ],
  },
  "/v1/messages": {
    content: [
      { type: "thinking", thinking: "Look.", signature: "signed" },
      { type: "tool_use", id: "toolu_1", name: call.name, input: { today: true } },
    ],
    stop_reason: "tool_use",
  },
};

/** Pydantic AI asks Anthropic's API for a stream, also if its caller does not. */
function streamOf({ content, stop_reason, usage, ...message }: Record<string, unknown>): string {
  const blocks = (content as object[]).flatMap((content_block, index) => [
    { type: "content_block_start", index, content_block },
    { type: "content_block_stop", index },
  ]);
  return [
    { type: "message_start", message: { ...message, content: [], usage } },
    ...blocks,
    { type: "message_delta", delta: { stop_reason }, usage },
    { type: "message_stop" },
  ]
    .map((event) => `event: ${event.type}\ndata: ${JSON.stringify(event)}\n\n`)
    .join("");
}

export function createToolCaller(): Server {
  return createServer(async (request, response) => {
    const sent = await text(request);
    const { model, stream } = JSON.parse(sent);
    const { whole } = FORMATS.get(request.url!)!({
      model,
      words: Array(TURN.output).fill("sea "),
      input: TURN.input,
      cached: 0,
      wantsUsage: true,
    });

    const answer = sent.includes(RESULT) ? whole : { ...whole, ...CALLS[request.url!] };
    const type = stream ? "text/event-stream" : "application/json";
    response.writeHead(200, { "content-type": type, connection: "close" });
    response.end(stream ? streamOf({ ...answer }) : JSON.stringify(answer));
  });
}
