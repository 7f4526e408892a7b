// The gateway forwards only requests whose cost the budget can bound. Other fields can raise the price (service_tier),
// hide the input (previous_response_id), multiply the output (n), or let the model work without a permit (background).

import { type Fields, isObject } from "./json.ts";
import { CHAT_MAX_TOKEN_FIELDS, type GatewaySettings, type Upstream } from "./settings.ts";

const CHAT = "/v1/chat/completions";

/** The APIs that the budgets can count, each with its fields for the maximum number of output tokens. */
const MAX_TOKEN_FIELDS = {
  [CHAT]: CHAT_MAX_TOKEN_FIELDS,
  "/v1/responses": ["max_output_tokens"],
  "/v1/messages": ["max_tokens"],
  "/v1/embeddings": [],
} as const;

export type ApiPath = keyof typeof MAX_TOKEN_FIELDS;

const ALLOWED_FIELDS = [
  "model",
  "messages",
  "input",
  "system",
  "instructions",
  "stream",
  "stream_options",
  "truncation",
  "temperature",
  "top_p",
  "top_k",
  "seed",
  "logit_bias",
  "frequency_penalty",
  "presence_penalty",
  "stop",
  "stop_sequences",
  "response_format",
  "text",
  "output_config",
  "verbosity",
  "logprobs",
  "top_logprobs",
  "include",
  "encoding_format",
  "dimensions",
  "tools",
  "tool_choice",
  "parallel_tool_calls",
  "reasoning",
  "reasoning_effort",
  "thinking",
  "user",
  "metadata",
  "safety_identifier",
  "store",
  "prompt_cache_key",
  "prompt_cache_options",
  "prompt_cache_retention",
  "cache_control",
];

/** These fields are allowed only with their default value. */
const FIXED_FIELDS: Fields = { n: 1, background: false };

/** The caller runs these tools. The provider's tools, such as a web search, have fees. */
const ALLOWED_TOOL_TYPES: unknown[] = [undefined, "function", "custom"];

/** Other content hides its tokens (files, sound, stored items), or brings the provider's tools (additional_tools). */
const ALLOWED_CONTENT_TYPES: unknown[] = [
  "message",
  "text",
  "input_text",
  "output_text",
  "refusal",
  "image",
  "image_url",
  "input_image",
  "function_call",
  "function_call_output",
  "custom_tool_call",
  "custom_tool_call_output",
  "tool_use",
  "tool_result",
  "reasoning",
  "reasoning_text",
  "thinking",
  "redacted_thinking",
];

/** The deepest content is a text in the result of a tool in a message. */
const MAX_CONTENT_DEPTH = 3;

export const isApiPath = (path: string): path is ApiPath => Object.hasOwn(MAX_TOKEN_FIELDS, path);

export const isChatStream = (path: ApiPath, body: Fields) => path === CHAT && Boolean(body.stream);

/** Returns the reason to reject a request, if there is one. */
export function findProblem(path: ApiPath, body: Fields): string | undefined {
  if (typeof body.model !== "string") return "Send a JSON object with a model.";

  const maxTokenFields: readonly string[] = MAX_TOKEN_FIELDS[path];
  for (const [name, value] of Object.entries(body)) {
    if (maxTokenFields.includes(name)) {
      const isValid = Number.isInteger(value) && Number(value) >= 1;
      if (!isValid) return `${name} must be a whole number from 1.`;
    } else if (!isAllowedField(name, value)) {
      return `The field ${name} is not allowed; leave it out.`;
    }
  }

  if (!listObjects(body.tools).every(({ type }) => ALLOWED_TOOL_TYPES.includes(type))) {
    return "The provider's tools are not allowed; use functions.";
  }

  const prompt = listObjects([body.messages, body.input, body.system, body.instructions]);
  if (!prompt.every((item) => isAllowedContent(item, 1))) {
    return "Only text, images and calls of your own tools are allowed; send the text of a file.";
  }
  return undefined;
}

function isAllowedField(name: string, value: unknown): boolean {
  if (Object.hasOwn(FIXED_FIELDS, name)) return value === FIXED_FIELDS[name];
  return ALLOWED_FIELDS.includes(name);
}

function isAllowedContent({ type, role, content, output }: Fields, depth: number): boolean {
  // A message may omit its type. So may a reference to a stored item, but that has no role.
  const isUntypedMessage = (type === undefined || type === null) && Boolean(role);
  if (!isUntypedMessage && !ALLOWED_CONTENT_TYPES.includes(type)) return false;
  if (depth > MAX_CONTENT_DEPTH) return false;

  return listObjects([content, output]).every((child) => isAllowedContent(child, depth + 1));
}

/** Returns the objects in up to two levels of lists. Deeper lists are ignored: embeddings take lists of tokens. */
function listObjects(value: unknown): Fields[] {
  return [value].flat(2).filter(isObject);
}

/** Returns the body to send on. It bounds the output, and requests the usage of a chat stream. */
export function toUpstreamBody(
  path: ApiPath,
  body: Fields,
  upstream: Upstream,
  settings: GatewaySettings,
): Fields {
  const result = { ...body };

  // Chat has two names for the maximum of output tokens. Whichever the caller has used, send those of the upstream.
  const acceptedNames = MAX_TOKEN_FIELDS[path];
  const sentNames = path === CHAT ? upstream.maximumFields : acceptedNames;
  for (const name of acceptedNames) delete result[name];
  for (const name of sentNames) result[name] = chooseMaxTokens(path, body, settings);

  if (isChatStream(path, body)) result.stream_options = { include_usage: true };
  return result;
}

/** A high maximum is lowered instead of rejected, because some clients request all that the model can write. */
function chooseMaxTokens(path: ApiPath, body: Fields, settings: GatewaySettings): number {
  const usedName = MAX_TOKEN_FIELDS[path].find((name) => body[name]);
  const requested = usedName === undefined ? settings.defaultOutputTokens : Number(body[usedName]);
  return Math.min(requested, settings.maxOutputTokens);
}
