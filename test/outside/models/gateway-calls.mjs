// Like gateway-calls.py, for the Agents SDK for JavaScript. It runs in a folder that has the package.

import { once } from "node:events";
import { Agent, run, tool } from "@openai/agents";
import { z } from "zod";

const agent = (options) =>
  new Agent({ name: "Ada", instructions: "Be brief.", model: "gpt-5.6-luna", ...options });
const verdict = z.object({ sunny: z.boolean() });
const weather = tool({
  name: "weather",
  description: "The weather",
  parameters: z.object({ today: z.boolean() }),
  execute: () => "cloudless",
});
const calls = {
  plain: () => run(agent(), "Hello"),
  stream: async () => Array.fromAsync(await run(agent(), "Hello", { stream: true })),
  tools: () => run(agent({ tools: [weather] }), "Hello"),
  "two turns": () => run(agent({ model: "gpt-5.6-sol", tools: [weather] }), "Hello"),
  structured: () => run(agent({ outputType: verdict }), "Hello"),
};

// Reports each call as a line of JSON, and waits until the test has compared its charge.
for (const [name, call] of Object.entries(calls)) {
  const error = await call().then(() => undefined, String);
  console.log(JSON.stringify({ name: `Agents SDK for JavaScript: ${name}`, error }));
  await once(process.stdin, "data");
}
process.exit(0);
