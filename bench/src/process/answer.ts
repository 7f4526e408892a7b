// The child's side of a contender: measures when the parent asks for it.

import type { Answer } from "./contender.ts";

/** Parameters of a measurement. */
export type Request = Readonly<Record<string, unknown>>;

/** Reports that the child is ready, and runs `measure` for every request. The process ends with its parent. */
export function answerMeasurements(
  measure: (request: Request) => Promise<Record<string, number>>,
): void {
  process.on("disconnect", () => process.exit());
  process.on("message", (request: Request) => {
    measure(request).then(
      (result) => send({ kind: "result", result }),
      (error: Error) => send({ kind: "failed", message: error.stack ?? String(error) }),
    );
  });
  send({ kind: "ready" });
}

function send(answer: Answer): void {
  process.send!(answer);
}
