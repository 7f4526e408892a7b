// Reads responses of Chat Completions and Completions. Many servers have this API, each with habits of its own.

import type { UsageReport } from "../token-meter.ts";
import { countOf, type Json, listOf, type Tokens } from "../tokens.ts";
import { openAiTokens } from "./usage-formats.ts";

const NO_TEXT = /^(?:role|id|type|audio|images|annotations|reasoning_details|\w*signature)$/;

/** Returns all output in a message or a delta, whatever its name: content, reasoning, a refusal, calls of tools. */
export function textOf(message: Json): string {
  if (typeof message === "string") return message;
  const fields = Object.keys(message ?? {}).filter((name) => !NO_TEXT.test(name));
  return fields.map((name) => textOf(message[name])).join("");
}

/** Leaves out the other fields of a message. Servers put search results and copies of the reasoning there. */
function provenTextOf(message: Json): string {
  if (typeof message === "string") return message;
  const { content, reasoning_content, reasoning, refusal, tool_calls } = message ?? {};
  const parts = Array.isArray(content) ? listOf(content).map(({ text }) => text) : content;
  return textOf([parts, reasoning_content ?? reasoning, refusal, tool_calls]);
}

/** The old Completions API answers each prompt of a list. A list of numbers is one prompt. */
export function promptsOf({ prompt }: Json): number {
  return Array.isArray(prompt) && typeof prompt[0] !== "number" ? prompt.length || 1 : 1;
}

export function createChatReader(body: Json): (event: Json) => UsageReport {
  let hasFinished = false;
  let answers = 0;
  /** The reports that stand for one answer each. */
  const reports: Tokens[] = [];
  const sum = (kind: keyof Tokens) =>
    reports.reduce((total, report) => total + (report[kind] ?? 0), 0);
  const readUsage = (event: Json, choices: Json[]): UsageReport => {
    const usage = event.usage ?? event.x_groq?.usage;
    const ofAnswers = reportsOfAnswers(event, choices);
    if (ofAnswers.length === 0) {
      // Some servers send the usage so far with each chunk. Others send the final one beside an empty delta.
      const isFinal = hasFinished || choices.every((choice) => !choice.delta);
      return { usage: openAiTokens(usage), isFinal };
    }
    reports.push(...ofAnswers);
    const isFinal = reports.length >= answers;
    // Answers to the same prompt share its input. A part of a list's reports says nothing about the other prompts.
    const prompts = promptsOf(body);
    const share = isFinal || prompts === 1 ? prompts / reports.length : 0;
    const input = sum("input") * share;
    return {
      usage: { input, cacheRead: sum("cacheRead") * share, output: sum("output") },
      isFinal,
    };
  };
  return (event) => {
    const choices = listOf(event.choices);
    // A message without a stream is whole. Ollama sends it without a reason if it stops a repeating answer.
    const isWhole = ({ message, delta }: Json) => message && !delta && !body.stream;
    const endings = choices.flatMap(
      (choice) => choice.finish_reason || (isWhole(choice) ? "stop" : []),
    );
    hasFinished ||= endings.length > 0;
    for (const { index } of choices) answers = Math.max(answers, (countOf(index) ?? 0) + 1);
    const messages = choices.map(({ delta, message, text }) => delta ?? message ?? text);
    return {
      ...readUsage(event, choices),
      error: event.error,
      model: event.model,
      text: messages.map(textOf).join("\n"),
      provenText: body.echo ? "" : messages.map(provenTextOf).join("\n"),
      finishReason: endings.find((reason) => reason === "length") ?? endings[0],
    };
  };
}

/** Moonshot reports the usage inside each last choice. llama.cpp always has `timings`, but those of one answer. */
function reportsOfAnswers({ usage, timings }: Json, choices: Json[]): Tokens[] {
  const last = choices.filter((choice) => choice.finish_reason);
  const output = countOf(timings?.predicted_n);
  if (output === undefined)
    return usage ? [] : last.flatMap((choice) => (choice.usage ? openAiTokens(choice.usage) : []));
  const isLast = last.length > 0 || choices.length === 0;
  if (!isLast || (usage && usage.completion_tokens !== output)) return [];
  const cacheRead = countOf(timings.cache_n) ?? 0;
  return [{ input: cacheRead + (countOf(timings.prompt_n) ?? 0), cacheRead, output }];
}
