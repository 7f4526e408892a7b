// The child's side of a contender: measures when the parent asks for it.

import { flushCompileCache } from "node:module";
import { inspect } from "node:util";
import type { Answer } from "./contender.ts";
import { IS_TRIAL } from "./trial.ts";

/** Parameters of a measurement. */
export type Request = Readonly<Record<string, unknown>>;

/**
 * Reports that the child is ready, and runs `measure` for every request. The process ends with its parent.
 * @param trial runs instead of `measure` in the process of a trial. It calls a function of verify.ts.
 */
export function answerMeasurements(
  measure: (request: Request) => Promise<Record<string, number>>,
  trial: (request: Request) => Promise<void> = rejectMissingTrial,
): void {
  const run = IS_TRIAL ? (request: Request) => trial(request).then(() => ({})) : measure;
  process.on("disconnect", () => process.exit());
  process.on("message", (request: Request) => {
    run(request).then(
      (result) => send({ kind: "result", result }),
      (error: unknown) => send({ kind: "failed", message: inspect(error) }),
    );
  });
  // Node would only save the cache at an exit, but this process is killed.
  flushCompileCache();
  send({ kind: "ready" });
}

async function rejectMissingTrial(): Promise<void> {
  throw new Error(`${process.argv[1]} passes no trial to answerMeasurements()`);
}

function send(answer: Answer): void {
  process.send!(answer);
}
