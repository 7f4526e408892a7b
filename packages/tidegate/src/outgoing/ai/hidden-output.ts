// A model may be billed for output that never arrives as text, such as its reasoning. If a server then reports no
// usage, counting the text would charge far too little. This file recognises such calls.

import { isObjectLike } from "../../platform/untyped.ts";
import { type Json, objectsIn } from "./json.ts";

/** Families whose providers keep the reasoning to themselves. Open models send theirs. */
const HIDING_MODEL = /\b(?:o\d|gpt-(?![34]|oss)|gemini|grok|claude)/i;

/** Settings for reasoning, whose text may be only a summary; for answers that are dropped; and for sound. */
const HIDING_SETTING = /^(?:reasoning|think|best_of|prediction|audio)/;
const OFF_VALUES = [undefined, null, false, "none", "disabled", "provider-default"];

/**
 * @param body a request, or the `params` of the AI SDK.
 * @param models the names of the model in the request and in the response.
 */
export function mayHideOutput(body: Json, models: unknown[]): boolean {
  if (models.some((model) => typeof model === "string" && HIDING_MODEL.test(model))) return true;

  // The AI SDK has further settings for each provider, as in `providerOptions: { openai: { reasoningEffort } }`.
  const providerSettings = isObjectLike(body.providerOptions)
    ? Object.values(body.providerOptions)
    : [];
  return objectsIn([body, ...providerSettings]).some(enablesHiddenOutput);
}

function enablesHiddenOutput(settings: Json): boolean {
  return Object.entries(settings).some(
    ([name, value]) => HIDING_SETTING.test(name) && !isOff(value),
  );
}

/** A setting is a plain value, or an object such as `{ effort: "none" }` or `{ type: "disabled" }`. */
function isOff(setting: Json): boolean {
  return OFF_VALUES.includes(setting?.effort ?? setting?.type ?? setting);
}
