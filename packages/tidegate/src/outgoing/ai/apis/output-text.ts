// Extracts the text that a language model has generated, so that it can be counted if the server reports no usage.

import { type Json, objectsIn } from "../json.ts";

/** Fields of a message that hold metadata or binary data. */
const NOT_TEXT = /^(?:role|id|type|audio|images|annotations|reasoning_details|\w*signature)$/;

/** Returns all output in a message or a delta, whatever its name: content, reasoning, a refusal, calls of tools. */
export function textOf(message: Json): string {
  if (typeof message === "string") return message;

  const fields = Object.keys(message ?? {}).filter((name) => !NOT_TEXT.test(name));
  return fields.map((name) => textOf(message[name])).join("");
}

/** Returns the output in the content blocks of a whole message. Results of the provider's own tools are no output. */
export function textOfBlocks(blocks: Json): string {
  return objectsIn(blocks)
    .map(({ text, thinking, input }) => textOf(text ?? thinking ?? input))
    .join("\n");
}
