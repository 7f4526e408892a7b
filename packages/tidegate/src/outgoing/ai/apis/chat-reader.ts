// Reads the text and the token usage in responses of OpenAI's Chat Completions and Completions. Many servers offer
// these APIs, each with habits of its own. A response has one "choice" for each answer that the request asked for.

import { type Json, objectsIn } from "../json.ts";
import type { UsageReport } from "../response-tally.ts";
import { ChatUsage } from "./chat-usage.ts";
import { textOf } from "./output-text.ts";

/** Creates the reader for one response. It receives each event of a stream, or the whole body. */
export function createChatReader(request: Json): (event: Json) => UsageReport {
  const usage = new ChatUsage({ prompts: countPrompts(request) });

  return (event) => {
    const choices = objectsIn(event.choices);
    const finishReasons = choices.flatMap((choice) => findFinishReason(choice, request) ?? []);
    const messages = choices.map(({ delta, message, text }) => delta ?? message ?? text);
    return {
      ...usage.read(event, { choices, endsAnswer: finishReasons.length > 0 }),
      error: event.error,
      model: event.model,
      text: messages.map(textOf).join("\n"),
      // With `echo`, the text begins with the prompt.
      provenText: request.echo ? "" : messages.map(provenTextOf).join("\n"),
      finishReason: finishReasons.includes("length") ? "length" : finishReasons[0],
    };
  };
}

/** The old Completions API answers each prompt of a list. A list of numbers is one prompt, given as tokens. */
export function countPrompts({ prompt }: Json): number {
  const isListOfPrompts = Array.isArray(prompt) && typeof prompt[0] !== "number";
  return isListOfPrompts ? Math.max(prompt.length, 1) : 1;
}

function findFinishReason(choice: Json, request: Json): unknown {
  if (choice.finish_reason) return choice.finish_reason;

  // A message without a stream is always whole. Ollama sends it without a reason if it stops a repeating answer.
  const isWholeMessage = choice.message && !choice.delta && !request.stream;
  return isWholeMessage ? "stop" : undefined;
}

/** Takes only the standard fields of a message. Servers put search results and copies of the reasoning into others. */
function provenTextOf(message: Json): string {
  if (typeof message === "string") return message;

  const { content, reasoning_content, reasoning, refusal, tool_calls } = message ?? {};
  const texts = Array.isArray(content) ? objectsIn(content).map(({ text }) => text) : content;
  return textOf([texts, reasoning_content ?? reasoning, refusal, tool_calls]);
}
