// Adds up the evidence in the response of a language model, event by event. There are two sources, and either can be
// incomplete: the usage that the server reports, and the text that passes through.

import { type Tokens, WordCounter } from "./tokens.ts";

/** The facts in one event of a response, in a form that is the same for all APIs. */
export interface UsageReport {
  /** New output, if it is a string. */
  readonly text?: unknown;
  /** The part of `text` that the model has certainly generated. Default: all. */
  readonly provenText?: string;
  readonly usage?: Tokens | undefined;
  /** Whether `usage` is that of the whole call. */
  readonly isFinal?: boolean;
  /** Set if an answer has ended properly; "length" if it reached the request's maximum. */
  readonly finishReason?: unknown;
  /** The server's name of the model. The request may have that of a deployment. */
  readonly model?: unknown;
  /** The error of an error event. */
  readonly error?: unknown;
}

/** Three counts of the output tokens so far, from the most certain to the least. */
export interface OutputEvidence {
  /** A lower bound: the reported usage, or the words in the text if they are more. */
  readonly proven: number;
  /** Like `proven`, but also at least one token for each event with text. That holds for nearly all servers. */
  readonly probable: number;
  /** The result of `countTokens` for the text, which may be too low or too high. */
  readonly fromText: number;
}

export class ResponseTally {
  readonly #countTokens: (text: string) => number;

  // Reported by the server.
  #usage: Tokens = {};
  #isUsageFinal = false;
  #finishReason: unknown;
  #model: unknown;
  #error: unknown;

  // Counted from the text.
  #textTokens = 0;
  #eventsWithText = 0;
  readonly #provenWords = new WordCounter();

  constructor(countTokens: (text: string) => number) {
    this.#countTokens = countTokens;
  }

  /** @param mayRepeatPrompt whether the text may include a part of the request, so that it proves no output. */
  record(report: UsageReport, { mayRepeatPrompt }: { readonly mayRepeatPrompt: boolean }): void {
    const { text, usage } = report;
    this.#error ??= report.error;
    this.#model ||= report.model;

    // If any of several answers has reached the maximum, that reason stays.
    if (!this.hasReachedMaximum) {
      this.#finishReason = report.finishReason ?? this.#finishReason;
    }

    // Some servers send zeros in place of null, which must not replace a real usage.
    if (usage?.input || usage?.output) {
      this.#usage = usage;
      this.#isUsageFinal = report.isFinal === true && usage.output !== undefined;
    }

    if (typeof text === "string" && text !== "") {
      this.#textTokens += this.#countTokens(text);
      this.#eventsWithText += 1;
      if (!mayRepeatPrompt) this.#provenWords.add(report.provenText ?? text);
    }
  }

  /** The last usage that the server has reported. */
  get usage(): Tokens {
    return this.#usage;
  }

  get isUsageFinal(): boolean {
    return this.#isUsageFinal;
  }

  /** Whether the final usage has arrived, and the text does not prove more output than it states. */
  get isOutputReported(): boolean {
    return this.#isUsageFinal && this.#usage.output === this.output.proven;
  }

  get model(): unknown {
    return this.#model;
  }

  /**
   * Whether the model has ended by itself, so that all of its text has arrived.
   * @param isComplete whether the response was read to its end.
   */
  hasModelFinished({ isComplete }: { readonly isComplete: boolean }): boolean {
    const hasAnswerEnded = Boolean(this.#finishReason) && !this.#error;
    return this.#isUsageFinal || (isComplete && hasAnswerEnded);
  }

  get hasReachedMaximum(): boolean {
    return this.#finishReason === "length";
  }

  get output(): OutputEvidence {
    const proven = Math.max(this.#provenWords.count, this.#usage.output ?? 0);
    return { proven, probable: Math.max(proven, this.#eventsWithText), fromText: this.#textTokens };
  }
}
