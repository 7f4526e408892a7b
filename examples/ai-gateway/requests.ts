// The gateway forwards only requests whose cost the budget can bound. Other fields can raise the price (service_tier),
// hide the input (previous_response_id), multiply the output (n), or let the model work without a permit (background).

import { CHAT_MAXIMUMS, type GatewaySettings, type Upstream } from "./settings.ts";

export type Fields = Record<string, unknown>;

export const CHAT = "/v1/chat/completions";
/** The APIs that the budget counts, with their fields for the maximum of the output. Any other would be free. */
export const MAXIMUMS = new Map<string, readonly string[]>([
  [CHAT, CHAT_MAXIMUMS],
  ["/v1/responses", ["max_output_tokens"]],
  ["/v1/messages", ["max_tokens"]],
  ["/v1/embeddings", []],
]);
const FIELDS = [
  "model messages input system instructions stream stream_options truncation",
  "temperature top_p top_k seed logit_bias frequency_penalty presence_penalty stop stop_sequences",
  "response_format text output_config verbosity logprobs top_logprobs include encoding_format dimensions",
  "tools tool_choice parallel_tool_calls reasoning reasoning_effort thinking",
  "user metadata safety_identifier store prompt_cache_key prompt_cache_options prompt_cache_retention cache_control",
].flatMap((names) => names.split(" "));
/** Fields that are allowed with their default only. */
const DEFAULTS: Fields = { n: 1, background: false };
/** The caller runs these tools. The provider's own, such as a web search, have fees. */
const TOOL_TYPES: unknown[] = [undefined, "function", "custom"];
/** Others hide their tokens (files, sound, stored items), or bring the provider's tools (additional_tools). */
const PART_TYPES = [
  "message text input_text output_text refusal image image_url input_image",
  "function_call function_call_output custom_tool_call custom_tool_call_output tool_use tool_result",
  "reasoning reasoning_text thinking redacted_thinking",
].flatMap((names) => names.split(" "));
/** A message has the result of a tool, and that has a text. */
const MAX_DEPTH = 3;

/** Returns the fields of a JSON object, without those that are null. */
export function fieldsOf(text: string): Fields {
  if (!/^\s*\{/.test(text)) return {};
  try {
    return Object.fromEntries(
      Object.entries(JSON.parse(text)).filter(([, value]) => value !== null),
    );
  } catch {
    return {};
  }
}

/** Returns the reason to reject a request, if there is one. */
export function problemOf(path: string, body: Fields): string | undefined {
  if (typeof body.model !== "string") return "Send a JSON object with a model.";
  for (const [name, value] of Object.entries(body)) {
    if (MAXIMUMS.get(path)!.includes(name)) {
      if (!Number.isInteger(value) || Number(value) < 1)
        return `${name} must be a whole number from 1.`;
    } else if (!FIELDS.includes(name) && value !== DEFAULTS[name])
      return `The field ${name} is not allowed; leave it out.`;
  }
  if (!objectsIn(body.tools).every(({ type }) => TOOL_TYPES.includes(type)))
    return "The provider's tools are not allowed; use functions.";
  let parts = objectsIn([body.messages, body.input, body.system, body.instructions]);
  for (let depth = 1; parts.length > 0; depth += 1) {
    // The type of a message is optional, and so is that of a reference to a stored item.
    const types = parts.map(({ type, role }) => type ?? (role ? "message" : "item_reference"));
    if (depth > MAX_DEPTH || !types.every((type) => PART_TYPES.includes(type as string)))
      return "Only text, images and calls of your own tools are allowed; send the text of a file.";
    parts = parts.flatMap(({ content, output }) => objectsIn([content, output]));
  }
  return undefined;
}

/** Leaves out inner lists: embeddings take lists of tokens. */
function objectsIn(value: unknown): Fields[] {
  const isObject = (one: unknown) => Object(one) === one && !Array.isArray(one);
  return [value].flat(2).filter(isObject) as Fields[];
}

/** Returns about the number of values in a JSON text, without parsing it. A million take a second to parse. */
export function valuesIn(text: string): number {
  let values = 1;
  for (let index = 0; index < text.length; index += 1) {
    const mark = text[index];
    if (mark === "," || mark === "{" || mark === "[") values += 1;
  }
  return values;
}

/** Returns the request for the upstream: with a maximum, and for a chat's stream with a request for its usage. */
export function bound(
  path: string,
  body: Fields,
  upstream: Upstream,
  settings: GatewaySettings,
): Fields {
  const sent = { ...body };
  const names = MAXIMUMS.get(path)!;
  const asked = names.map((name) => body[name]).find(Boolean) ?? settings.defaultOutputTokens;
  for (const name of names) delete sent[name];
  // Lowered, not rejected: some clients ask for all that the model can write.
  for (const name of path === CHAT ? upstream.maximumFields : names)
    sent[name] = Math.min(Number(asked), settings.maxOutputTokens);
  if (path === CHAT && body.stream) sent.stream_options = { include_usage: true };
  return sent;
}
