// A stream of OpenAI's Chat Completions reports its tokens only if the request asks for them. Without that report, the
// charge would be a guess. So we ask on the caller's behalf, and hide-usage.ts removes the report again.

import { isObjectLike } from "../../platform/untyped.ts";
import { type Json, parseObject } from "./json.ts";
import { quotedOutput } from "./provider-failure.ts";

/** A request that has not been sent yet. */
export interface ChatRequest {
  readonly url: string;
  readonly headers: Headers;
  /** Its body, as text and parsed. */
  readonly text: string;
  readonly body: Json;
  /** Sends the request as it is. Call it once at most. */
  readonly send: () => Promise<Response>;
  /** Sends a copy of the request with another body. */
  readonly sendWith: (text: string) => Promise<Response>;
}

export interface SentRequest {
  readonly response: Response;
  /** Whether the response has a usage that its caller has not asked for. */
  readonly hasAddedUsage: boolean;
}

/** The statuses with which servers reject an unknown field. */
const INVALID_REQUEST_STATUSES = [400, 422];

/** Beyond this many, a server that rejects the field is asked again at each call. */
const MAX_REMEMBERED = 100;
const MAX_NAME_LENGTH = 1_000;

export class UsageAsker {
  /** The servers that reject `stream_options`, each as its URL and its model. */
  readonly #rejecting = new Set<string>();

  /** Sends a request. If its server rejects the added field, it sends the original too. */
  async send(request: ChatRequest): Promise<SentRequest> {
    const server = `${request.url} ${request.body.model}`.slice(0, MAX_NAME_LENGTH);
    if (!lacksUsage(request.body) || isSigned(request.headers) || this.#rejecting.has(server)) {
      return { response: await request.send(), hasAddedUsage: false };
    }

    const first = await request.sendWith(addUsageOption(request));
    if (!INVALID_REQUEST_STATUSES.includes(first.status)) {
      return { response: first, hasAddedUsage: true };
    }

    // An error that quotes the model's output has been billed, and one about another field would only come again.
    const responseBody = await first.clone().text().catch(String);
    if (quotedOutput({ responseBody }) !== "" || namesOtherField(responseBody)) {
      return { response: first, hasAddedUsage: false };
    }

    // Not every server names the field in its error. But only a named one is certain enough to be remembered.
    const response = await request.send();
    const rejectsField = response.ok && /stream_options|include_usage/.test(responseBody);
    if (rejectsField && this.#rejecting.size < MAX_REMEMBERED) this.#rejecting.add(server);
    return { response, hasAddedUsage: false };
  }
}

/** OpenRouter's callers ask with `usage.include`. */
function lacksUsage({ stream, stream_options: options, usage }: Json): boolean {
  return stream === true && options?.include_usage !== true && usage?.include !== true;
}

function namesOtherField(responseBody: string): boolean {
  const field: unknown = parseObject(responseBody)?.error?.param;
  return typeof field === "string" && field !== "" && !/stream_options|include_usage/.test(field);
}

/** A signature covers the body, which then must not change. */
function isSigned(headers: Headers): boolean {
  return headers.has("content-digest") || /^AWS4-/.test(headers.get("authorization") ?? "");
}

function addUsageOption({ text, body }: ChatRequest): string {
  // Keep the caller's text if possible, because parsing rounds a large number, such as a `seed` of 64 bits.
  if (!Object.hasOwn(body, "stream_options")) {
    return text.replace(/\}\s*$/, ',"stream_options":{"include_usage":true}}');
  }

  const options = isObjectLike(body.stream_options) ? body.stream_options : {};
  return JSON.stringify({ ...body, stream_options: { ...options, include_usage: true } });
}
