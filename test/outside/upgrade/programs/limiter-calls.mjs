// The part that application.mjs and worker.mjs share: a limiter with the policies of the story, which a test can call.

import { createLimiter } from "tidegate";
import policies from "./policies.json" with { type: "json" };

export function openLimiter(store) {
  // The warnings are about the settings of the test's servers.
  return createLimiter({ store, policies, telemetry: { onWarning() {} } });
}

/** Takes the JSON of a method's name and its arguments, and returns that of the result or the error. */
export async function answerCall(limiter, body) {
  const [method, ...args] = JSON.parse(body);
  try {
    return JSON.stringify({ result: await limiter[method](...args) });
  } catch (error) {
    return JSON.stringify({ error: error.stack });
  }
}
