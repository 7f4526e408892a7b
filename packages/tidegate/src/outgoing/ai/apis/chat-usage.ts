// Follows the token usage through one response of OpenAI's Chat Completions, or of a server that imitates that API.
//
// A request may ask for several answers, and each event has a "choice" for the answers that it continues. Most servers
// report one usage for the whole call. llama.cpp and Moonshot report one for each answer, which we must add up.

import { countOf, type Json } from "../json.ts";
import type { Tokens } from "../tokens.ts";
import { openAiTokens } from "./usage-formats.ts";

interface UsageSoFar {
  readonly usage: Tokens;
  /** Whether it is the usage of the whole call. */
  readonly isFinal: boolean;
}

export class ChatUsage {
  /** The number of prompts in the request. Only the old Completions API takes more than one. */
  readonly #promptCount: number;
  #answersBegun = 0;
  #hasAnswerEnded = false;
  readonly #answerUsages: Tokens[] = [];

  constructor({ prompts }: { readonly prompts: number }) {
    this.#promptCount = prompts;
  }

  /** Reads the next event of a stream, or the whole body. */
  read(event: Json, { choices, endsAnswer }: { choices: Json[]; endsAnswer: boolean }): UsageSoFar {
    for (const { index } of choices) {
      this.#answersBegun = Math.max(this.#answersBegun, (countOf(index) ?? 0) + 1);
    }
    if (endsAnswer) this.#hasAnswerEnded = true;

    const newUsages = llamaCppUsages(event, choices) ?? moonshotUsages(event, choices);
    if (newUsages.length === 0) return this.#readCallUsage(event, choices);

    this.#answerUsages.push(...newUsages);
    return this.#sumAnswerUsages();
  }

  #readCallUsage(event: Json, choices: Json[]): UsageSoFar {
    // Some servers send the usage so far with each delta. Others send the final one beside an empty delta.
    const isFinal = this.#hasAnswerEnded || choices.every((choice) => !choice.delta);
    return { usage: openAiTokens(event.usage ?? event.x_groq?.usage), isFinal };
  }

  #sumAnswerUsages(): UsageSoFar {
    const usages = this.#answerUsages;
    const isFinal = usages.length >= this.#answersBegun;
    const sum = (kind: keyof Tokens) =>
      usages.reduce((total, usage) => total + (usage[kind] ?? 0), 0);

    // Each answer reports the input of its prompt, which is billed only once: if 3 answers to 1 prompt report 50 tokens
    // each, a third of the 150 counts. With several prompts, the input stays unknown until all answers have reported.
    const isInputKnown = isFinal || this.#promptCount === 1;
    const billedShare = isInputKnown ? this.#promptCount / usages.length : 0;

    const input = sum("input") * billedShare;
    const cacheRead = sum("cacheRead") * billedShare;
    return { usage: { input, cacheRead, output: sum("output") }, isFinal };
  }
}

/**
 * llama.cpp always sends `timings`, which describe one answer. Returns that usage at the end of the answer, an empty
 * list before it, and undefined for any other server.
 */
function llamaCppUsages({ usage, timings }: Json, choices: Json[]): Tokens[] | undefined {
  const output = countOf(timings?.predicted_n);
  if (output === undefined) return undefined;

  const isLastOfAnswer = choices.length === 0 || choices.some((choice) => choice.finish_reason);
  const contradictsUsage = usage && usage.completion_tokens !== output;
  if (!isLastOfAnswer || contradictsUsage) return [];

  const cacheRead = countOf(timings.cache_n) ?? 0;
  return [{ input: cacheRead + (countOf(timings.prompt_n) ?? 0), cacheRead, output }];
}

/** Moonshot reports the usage inside the last choice of each answer. A usage for the whole call takes precedence. */
function moonshotUsages(event: Json, choices: Json[]): Tokens[] {
  if (event.usage) return [];
  const lastChoices = choices.filter((choice) => choice.finish_reason && choice.usage);
  return lastChoices.map((choice) => openAiTokens(choice.usage));
}
