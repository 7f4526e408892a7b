// Removes the usage from a stream of Chat Completions. Code that did not ask for it fails at a chunk without choices.

import { parseFields } from "./json.ts";

export async function* hideUsage(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  const decoder = new TextDecoder();
  let unfinished = "";
  for await (const bytes of body) {
    const lines = (unfinished + decoder.decode(bytes, { stream: true })).split("\n");
    unfinished = lines.pop() ?? "";
    yield lines.map((line) => `${withoutUsage(line)}\n`).join("");
  }
  yield withoutUsage(unfinished);
}

function withoutUsage(line: string): string {
  if (!line.startsWith("data:")) return line;
  const { usage, ...chunk } = parseFields(line.slice("data:".length));
  if (usage === undefined) return line;

  const hasChoices = Array.isArray(chunk.choices) && chunk.choices.length > 0;
  return hasChoices || chunk.error ? `data: ${JSON.stringify(chunk)}` : "";
}
