// A stand-in for a model that reasons and calls the tool `weather`, which the tiny model cannot do. It speaks OpenAI's
// two APIs and Anthropic's. It answers with a call of the tool, or with words once a request has the tool's result.

import { createServer, type Server } from "node:http";
import { text } from "node:stream/consumers";
import { FORMATS } from "../../../examples/ai-gateway/model-events.ts";

/** The usage of each answer. */
export const TURN = { input: 30, output: 8 };
/** The tool returns this word. */
const TOOL_RESULT = "cloudless";
const weatherCall = { name: "weather", arguments: '{"today":true}' };
const tool_calls = [{ id: "call_1", type: "function", function: weatherCall }];

/** For the path of each API, the fields that turn an answer in words into a call of the tool. */
const TOOL_CALL_FIELDS: Record<string, object> = {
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
      { type: "function_call", id: "fc_1", call_id: "call_1", status: "completed", ...weatherCall },
    ],
  },
  "/v1/messages": {
    content: [
      { type: "thinking", thinking: "Look.", signature: "signed" },
      { type: "tool_use", id: "toolu_1", name: weatherCall.name, input: { today: true } },
    ],
    stop_reason: "tool_use",
  },
};

/** Turns a message into Anthropic's events. Pydantic AI asks that API for a stream, even if its caller does not. */
function toAnthropicStream({
  content,
  stop_reason,
  usage,
  ...message
}: Record<string, unknown>): string {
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
    const body = await text(request);
    const { model, stream } = JSON.parse(body);
    const path = request.url!;
    const formatAnswer = FORMATS.get(path)!;
    const { whole: inWords } = formatAnswer({
      model,
      words: Array(TURN.output).fill("sea "),
      input: TURN.input,
      cached: 0,
      wantsUsage: true,
    });

    const answer = body.includes(TOOL_RESULT) ? inWords : { ...inWords, ...TOOL_CALL_FIELDS[path] };
    const type = stream ? "text/event-stream" : "application/json";
    response.writeHead(200, { "content-type": type, connection: "close" });
    response.end(stream ? toAnthropicStream({ ...answer }) : JSON.stringify(answer));
  });
}
