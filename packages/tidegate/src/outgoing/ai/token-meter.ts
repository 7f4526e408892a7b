// Measures one call: its estimate, and at the end its tokens. The server's report is held against the
// output that passed through.

import type { MisuseCode } from "../../middleware/core/misuse.ts";
import { show } from "../../options/problem.ts";
import { type Failure, isFree, outputIn } from "./denied-call.ts";
import { mayHideOutput } from "./hidden-output.ts";
import type { BudgetOptions, ModelCall } from "./options.ts";
import { countByCharacters, estimateInput, listOf, type Tokens, WordCounter } from "./tokens.ts";

/** A call with the inputs of its estimate. */
export interface Asked {
  readonly call: ModelCall;
  readonly prompt: unknown;
  /** The most output of one answer, if the request bounds it. */
  readonly bound: number | undefined;
  readonly answers: number;
  readonly isStream: boolean;
  readonly signal: AbortSignal | undefined;
}

/** The facts in one event of a response. */
export interface UsageReport {
  /** New output, if it is a string. */
  readonly text?: unknown;
  /** The part of `text` that the model has certainly made. Default: all. */
  readonly provenText?: string;
  readonly usage?: Tokens | undefined;
  /** Whether `usage` is that of the whole call. */
  readonly isFinal?: boolean;
  /** Set if an answer has ended properly; "length" if the maximum ended it. */
  readonly finishReason?: unknown;
  /** The server's name of the model. The request may have that of a deployment. */
  readonly model?: unknown;
  /** The error of an error event. */
  readonly error?: unknown;
}

/** The tokens of a call that has ended. */
export interface CallTokens {
  /** Those to charge. */
  readonly likely: Tokens;
  /** Those to charge also if the reservation was lowered below them. The rest of `likely` is the estimate. */
  readonly min: Tokens;
}

/**
 * Factor on a count of text that no usage confirms. With OpenAI's o200k, English takes 0.8 to 1.1 times the default
 * count, code 1.0, and JSON 1.4.
 */
const MARGIN = 1.5;

export class TokenMeter {
  readonly estimate: Tokens & { readonly input: number; readonly output: number };
  #usage: Tokens = {};
  #isFinal = false;
  /** The output that has arrived, by `countTokens`. */
  #counted = 0;
  /** Events with output. Nearly all servers put a token or more into each. */
  #pieces = 0;
  readonly #words = new WordCounter();
  #finishReason: unknown;
  #model: unknown;
  #error: unknown;
  readonly #asked: Asked;
  readonly #options: BudgetOptions;
  readonly #count: (text: string) => number;

  constructor(asked: Asked, options: BudgetOptions) {
    this.#asked = asked;
    this.#options = options;
    this.#count = options.countTokens ?? countByCharacters;
    const output = (asked.bound ?? options.defaultOutputTokens ?? 4_096) * asked.answers;
    const audioOutput = asked.call.body.audio ? output : 0;
    this.estimate = { input: estimateInput(asked.prompt, this.#count), output, audioOutput };
  }

  record(report: UsageReport): void {
    const { text, usage } = report;
    this.#error ??= report.error;
    this.#model ||= report.model;
    if (this.#finishReason !== "length")
      this.#finishReason = report.finishReason ?? this.#finishReason;
    // Some servers send zeros in place of null.
    if (usage?.input || usage?.output) {
      this.#usage = usage;
      this.#isFinal = report.isFinal === true && usage.output !== undefined;
    }
    if (typeof text !== "string" || text === "") return;
    this.#counted += this.#count(text);
    this.#pieces += 1;
    // Without a stream, llama.cpp repeats the start of the answer that the request has supplied.
    const { messages, input, prompt } = this.#asked.call.body;
    if (this.#asked.isStream || listOf(messages ?? input ?? prompt).at(-1)?.role !== "assistant")
      this.#words.add(report.provenText ?? text);
  }

  measure(isComplete: boolean, failure: Failure | undefined): CallTokens {
    const quoted = countByCharacters(outputIn(failure));
    if (quoted === 0 && isFree(failure)) return { likely: {}, min: {} };
    const { call, bound, isStream } = this.#asked;
    const usage = this.#usage;
    const mayHide = mayHideOutput(call.body, [call.model, this.#model]);
    const seen = Math.max(this.#certain, this.#pieces);
    if (this.#isWhole(isComplete)) {
      const input = usage.input || MARGIN * this.estimate.input;
      const output = this.#isOutputReported ? usage.output : this.#withMargin(seen);
      const min = { ...usage, input, output };
      const usedMaximum = this.#finishReason === "length" && bound !== undefined;
      const keepsEstimate = !this.#isOutputReported && (mayHide || usedMaximum);
      return { min, likely: keepsEstimate ? this.#withEstimate(min) : min };
    }
    const output = Math.max(seen, this.#counted, quoted);
    // Before the first text, the provider may still reject the input.
    const min = {
      ...usage,
      input: usage.input || (output > 0 ? this.estimate.input : 0),
      output,
    };
    // A stream shows its output at once, unless reasoning comes first. Another response shows nothing until its end.
    const { unansweredCost = isStream && !mayHide ? "input" : "estimate" } = this.#options;
    const isUnanswered = output === 0 && failure !== undefined && failure.statusCode !== 200;
    if (isUnanswered && unansweredCost === "input")
      return { min, likely: { input: this.estimate.input } };
    return { min, likely: this.#withEstimate(min) };
  }

  /** Returns a warning for each difference between the request, the report and the output. */
  differences(isComplete: boolean): [MisuseCode, string][] {
    const { call, bound, answers } = this.#asked;
    const model = `The model ${show(call.model)}`;
    const found: [MisuseCode, string][] = [];
    const { input, output } = this.#usage;
    if (output !== undefined && !this.#isOutputReported && this.#isWhole(isComplete))
      found.push(["TIDEGATE_WRONG_USAGE", `${model} ${TOO_FEW}`]);
    else if (this.#isFinal ? !input : isComplete)
      found.push(["TIDEGATE_NO_USAGE", `${model} ${NO_USAGE}`]);
    // The token that ends an answer may be counted too.
    if (bound !== undefined && this.#certain > (bound + 1) * answers) {
      const made = `generated ${this.#certain} tokens, although the request allowed ${bound * answers}.`;
      found.push(["TIDEGATE_MAXIMUM_IGNORED", `${model} ${made} ${IGNORED}`]);
    }
    return found;
  }

  /** Whether the model has ended by itself, so that all of its text has arrived. */
  #isWhole(isComplete: boolean): boolean {
    return this.#isFinal || (isComplete && Boolean(this.#finishReason) && !this.#error);
  }

  /** The output that the text or the report proves. */
  get #certain(): number {
    return Math.max(this.#words.count, this.#usage.output ?? 0);
  }

  get #isOutputReported(): boolean {
    return this.#isFinal && this.#usage.output === this.#certain;
  }

  /** The margin ends at the maximum, if the server obeys that. */
  #withMargin(seen: number): number {
    const isBounded = this.#asked.bound !== undefined && seen <= this.estimate.output;
    return Math.max(
      seen,
      Math.min(MARGIN * this.#counted, isBounded ? this.estimate.output : Infinity),
    );
  }

  #withEstimate(min: Tokens): Tokens {
    const { input, output, audioOutput } = this.estimate;
    return {
      ...min,
      input: min.input || input,
      output: Math.max(min.output ?? 0, output),
      audioOutput: min.audioOutput ?? audioOutput,
    };
  }
}

const NO_USAGE =
  "did not report its token usage, so Tidegate charges for the text plus a margin, or the estimate. When streaming " +
  "Chat Completions, set stream_options: { include_usage: true }; with the AI SDK, includeUsage.";
const TOO_FEW =
  "reported less output than it sent, so Tidegate charges for the text plus a margin, or the estimate. llama.cpp " +
  "reports only the first of several answers: ask for a stream, or for one answer at a time.";
const IGNORED =
  "All of them are charged, but such calls can exceed a budget. Ollama ignores max_completion_tokens: send " +
  "max_tokens too. Other servers do not count reasoning or tools towards the maximum.";
