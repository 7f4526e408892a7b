// The gateway forwards only requests whose cost the budget can bound. Other fields can raise the price (service_tier),
// hide the input (previous_response_id), or let the model work on without a permit (background).

/** The APIs that the budget counts, with their fields for the maximum of the output. Any other would be free. */
export const MAXIMUMS = new Map([
  ["/v1/chat/completions", ["max_completion_tokens", "max_tokens"]],
  ["/v1/responses", ["max_output_tokens"]],
  ["/v1/messages", ["max_tokens"]],
]);
/** Below a user's budget, so that no answer costs much more than was reserved. */
const MAX_OUTPUT = 16_000;
const FIELDS = [
  "model",
  "messages",
  "input",
  "system",
  "instructions",
  "stream",
  "stream_options",
  "temperature",
  "top_p",
  "stop",
  "stop_sequences",
  "response_format",
  "text",
  "tools",
  "tool_choice",
  "reasoning",
  "reasoning_effort",
  "thinking",
];
/** The caller runs these tools. The provider's own, such as a web search, have fees. */
const TOOL_TYPES = [undefined, "function", "custom"];

/** Returns the reason to refuse a request, if there is one. */
export function problemOf(path: string, json: unknown): string | undefined {
  const body: Record<string, unknown> = Object(json);
  const names = MAXIMUMS.get(path)!;
  const given = names.map((name) => body[name]).filter((most) => most !== undefined);
  const isValid = (most: unknown) => typeof most === "number" && most >= 1 && most <= MAX_OUTPUT;
  if (given.length === 0 || !given.every(isValid))
    return `Send a JSON object with ${names[0]} from 1 to ${MAX_OUTPUT}.`;
  const other = Object.keys(body).find((name) => !FIELDS.includes(name) && !names.includes(name));
  if (other !== undefined) return `The field ${other} is not allowed; leave it out.`;
  const isOwn = [body.tools ?? []].flat().every((tool) => TOOL_TYPES.includes(Object(tool).type));
  return isOwn ? undefined : "The provider's tools are not allowed; use functions.";
}
