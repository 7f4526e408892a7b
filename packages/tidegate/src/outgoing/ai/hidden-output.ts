// Tells whether a call may be billed for output that does not arrive as text.

import { type Json, listOf } from "./tokens.ts";

/** Families whose providers keep the reasoning to themselves. Open models send theirs. */
const HIDING_MODEL = /\b(?:o\d|gpt-(?![34]|oss)|gemini|grok|claude)/i;
/** Reasoning, whose text may be only a summary; answers that are dropped; sound. */
const HIDING_FIELD = /^(?:reasoning|think|best_of|prediction|audio)/;
const OFF = [undefined, null, false, "none", "disabled", "provider-default"];

/**
 * @param body a request, or the `params` of the AI SDK.
 * @param models the names of the model in the request and in the response.
 */
export function mayHideOutput(body: Json, models: unknown[]): boolean {
  if (models.some((model) => typeof model === "string" && HIDING_MODEL.test(model))) return true;
  const { providerOptions } = body;
  const ofProviders =
    Object(providerOptions) === providerOptions ? Object.values(providerOptions) : [];
  return listOf([body, ...ofProviders])
    .flatMap((settings) => Object.entries<Json>(settings))
    .some(
      ([name, value]) =>
        HIDING_FIELD.test(name) && !OFF.includes(value?.effort ?? value?.type ?? value),
    );
}
