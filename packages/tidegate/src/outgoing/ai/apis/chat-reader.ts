// Reads the text and the token usage in responses of OpenAI's Chat Completions and Completions. Many servers offer
// these APIs, each with habits of its own. A response has one "choice" for each answer that the request asked for.

import { countOf, type Json, objectsIn } from "../json.ts";
import type { UsageReport } from "../response-tally.ts";
import type { Tokens } from "../tokens.ts";
import { textOf } from "./output-text.ts";
import { openAiTokens } from "./usage-formats.ts";

/** Creates the reader for one response. It receives each event of a stream, or the whole body. */
export function createChatReader(request: Json): (event: Json) => UsageReport {
  /** The number of answers that have begun. */
  let answers = 0;
  let hasAnswerFinished = false;
  /** Most servers report one usage for the whole call. Some report one for each answer, which we must add up. */
  const answerUsages: Tokens[] = [];

  function readUsage(event: Json, choices: Json[]): Pick<UsageReport, "usage" | "isFinal"> {
    const newUsages = readAnswerUsages(event, choices);
    if (newUsages.length === 0) {
      // Some servers send the usage so far with each delta. Others send the final one beside an empty delta.
      const isFinal = hasAnswerFinished || choices.every((choice) => !choice.delta);
      return { usage: openAiTokens(event.usage ?? event.x_groq?.usage), isFinal };
    }

    answerUsages.push(...newUsages);
    const isFinal = answerUsages.length >= answers;
    return { usage: addUsages(answerUsages, { prompts: countPrompts(request), isFinal }), isFinal };
  }

  return (event) => {
    const choices = objectsIn(event.choices);
    for (const { index } of choices) {
      answers = Math.max(answers, (countOf(index) ?? 0) + 1);
    }

    const finishReasons = choices.flatMap((choice) => findFinishReason(choice, request) ?? []);
    if (finishReasons.length > 0) hasAnswerFinished = true;

    const messages = choices.map(({ delta, message, text }) => delta ?? message ?? text);
    return {
      ...readUsage(event, choices),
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

/** Returns the usages in an event that stand for one answer each. */
function readAnswerUsages({ usage, timings }: Json, choices: Json[]): Tokens[] {
  const finished = choices.filter((choice) => choice.finish_reason);

  // llama.cpp always has `timings`, which describe one answer.
  const output = countOf(timings?.predicted_n);
  if (output !== undefined) {
    const endsAnswer = finished.length > 0 || choices.length === 0;
    const contradictsUsage = usage && usage.completion_tokens !== output;
    if (!endsAnswer || contradictsUsage) return [];

    const cacheRead = countOf(timings.cache_n) ?? 0;
    return [{ input: cacheRead + (countOf(timings.prompt_n) ?? 0), cacheRead, output }];
  }

  // Moonshot reports the usage inside the last choice of each answer.
  if (usage) return [];
  return finished.filter((choice) => choice.usage).map((choice) => openAiTokens(choice.usage));
}

function addUsages(
  usages: readonly Tokens[],
  { prompts, isFinal }: { prompts: number; isFinal: boolean },
): Tokens {
  const sum = (kind: keyof Tokens) =>
    usages.reduce((total, usage) => total + (usage[kind] ?? 0), 0);

  // Each answer reports the input of its prompt, which is billed only once: with 1 prompt and 3 answers, a third of the
  // sum counts. With several prompts, the input stays unknown until all answers have reported.
  const isInputKnown = isFinal || prompts === 1;
  const inputShare = isInputKnown ? prompts / usages.length : 0;

  return {
    input: sum("input") * inputShare,
    cacheRead: sum("cacheRead") * inputShare,
    output: sum("output"),
  };
}
