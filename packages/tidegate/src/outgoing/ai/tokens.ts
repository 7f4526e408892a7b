// Estimates the tokens of a prompt or an answer without the model's tokenizer.

import { DeniedCall } from "./denied-call.ts";
import type { Json } from "./json.ts";
import type { TokenUsage } from "./options.ts";

/** Tokens by their kind, such as input and output. A count is undefined if it was not reported. */
export type Tokens = { readonly [Kind in keyof TokenUsage]?: number | undefined };

/** A flat rate for an image, a sound or a file. The length of its base64 has little to do with its tokens. */
const TOKENS_PER_MEDIA = 1_600;
const MEDIA_TYPE = /^(?:(?:image|audio)_url|input_(?:image|audio|file)|file|base64|url|data)$/;
const SOUND_LABEL = /^(?:input_|data:)?audio/;

// We look for media only in these fields. Others, such as the input of a tool, are free JSON, where any long text
// could pose as a file to get the flat rate.
const REQUEST_FIELDS_WITH_MEDIA = ["messages", "input"];
const NESTED_FIELDS_WITH_MEDIA = ["content", "source", "output", "value"];

/** The scripts of Chinese, Japanese and Korean begin at this code. */
const FIRST_EAST_ASIAN = 0x2e80;
const SPACE = 0x20;

const TOKENS_PER_CHARACTER = 0.25;
const TOKENS_PER_EAST_ASIAN = 0.8;
const WORDS_PER_EAST_ASIAN = 0.25;

/**
 * Estimates the input of a request from its JSON, so that tools and schemas count too.
 * @throws DeniedCall if the JSON overflows the stack.
 */
export function estimateInput(
  prompt: unknown,
  countTokens: (text: string) => number,
): Pick<TokenUsage, "input" | "audioInput"> {
  let mediaCount = 0;
  let soundCount = 0;

  /** Returns a copy without media, and counts them. */
  function withoutMedia(value: Json): unknown {
    if (Array.isArray(value)) return value.map(withoutMedia);
    if (typeof value !== "object" || value === null) return value;

    // The request has messages, which have a role. The content of a message has parts, which may be media.
    const isRequest = value === prompt;
    const isRequestOrMessage = isRequest || Boolean(value.role);
    if (!isRequestOrMessage && isMediaPart(value)) {
      mediaCount += 1;
      if (isSound(value)) soundCount += 1;
      return undefined;
    }

    const copy = { ...value };
    // Ollama's own API has the images beside the text of a message or a request.
    if (isRequestOrMessage && Array.isArray(value.images)) {
      mediaCount += value.images.length;
      copy.images = undefined;
    }
    // A message can refer to an earlier spoken answer by its id.
    if (value.role && value.audio) {
      mediaCount += 1;
      soundCount += 1;
    }

    const fields = isRequest ? REQUEST_FIELDS_WITH_MEDIA : NESTED_FIELDS_WITH_MEDIA;
    for (const name of fields) {
      if (name in value) copy[name] = withoutMedia(value[name]);
    }
    return copy;
  }

  let text: string;
  try {
    text = JSON.stringify(withoutMedia(prompt));
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    throw new DeniedCall(400, "The JSON is nested too deeply.", null);
  }
  return {
    input: countTokens(text) + mediaCount * TOKENS_PER_MEDIA,
    audioInput: soundCount * TOKENS_PER_MEDIA,
  };
}

/** A part tells that by its type, by its media type in the AI SDK, or by the start of its data URL. */
function isSound({ type, mediaType, file, file_data, image_url }: Json): boolean {
  const labels = [type, mediaType, file?.file_data, file_data, image_url?.url ?? image_url];
  return labels.some((label) => typeof label === "string" && SOUND_LABEL.test(label));
}

/** A file that is given as inline text is counted like any other text. */
function isMediaPart({ type, data }: Json): boolean {
  return typeof type === "string" && MEDIA_TYPE.test(type) && data?.type !== "text";
}

/** The default estimate. The usual rule of four characters a token is about 70 % too low for Chinese and Japanese. */
export function countByCharacters(text: string): number {
  let eastAsian = 0;
  for (let index = 0; index < text.length; index += 1) {
    if (text.charCodeAt(index) >= FIRST_EAST_ASIAN) eastAsian += 1;
  }
  return TOKENS_PER_CHARACTER * (text.length - eastAsian) + TOKENS_PER_EAST_ASIAN * eastAsian;
}

/**
 * A lower bound for the tokens of a text: one for a word, and one for four East Asian characters. In 528 languages,
 * that is at most 0.86 of OpenAI's count. The text may come in any pieces, even in the middle of a word.
 */
export class WordCounter {
  #words = 0;
  #isInWord = false;

  get count(): number {
    return Math.floor(this.#words);
  }

  add(text: string): void {
    for (let index = 0; index < text.length; index += 1) {
      const code = text.charCodeAt(index);
      const isInWord = code > SPACE && code < FIRST_EAST_ASIAN;

      if (code >= FIRST_EAST_ASIAN) {
        this.#words += WORDS_PER_EAST_ASIAN;
      } else if (isInWord && !this.#isInWord) {
        this.#words += 1;
      }
      this.#isInWord = isInWord;
    }
  }
}
