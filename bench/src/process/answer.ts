// The child's side of a contender: measures when the parent asks for it, and profiles itself on demand.

import { Session } from "node:inspector/promises";
import type { Answer } from "./contender.ts";
import { topLines } from "./top-lines.ts";

/** Parameters of a measurement. */
export type Request = Readonly<Record<string, unknown>>;

/** Reports that the child is ready, and runs `measure` for every request. The process ends with its parent. */
export function answerMeasurements(
  info: Record<string, number>,
  measure: (request: Request) => Promise<Record<string, number>>,
): void {
  process.on("disconnect", () => process.exit());
  process.on("message", (request: Request) => {
    const answer =
      request.kind === "profile" ? profiled(measure, request) : measured(measure, request);
    answer.then(send, (error: unknown) => {
      send({
        kind: "failed",
        message: error instanceof Error ? (error.stack ?? "") : String(error),
      });
    });
  });
  send({ kind: "ready", info });
}

async function measured(
  measure: (request: Request) => Promise<Record<string, number>>,
  request: Request,
): Promise<Answer> {
  return { kind: "result", result: await measure(request) };
}

async function profiled(
  measure: (request: Request) => Promise<Record<string, number>>,
  request: Request,
): Promise<Answer> {
  const session = new Session();
  session.connect();
  await session.post("Profiler.enable");
  await session.post("Profiler.setSamplingInterval", { interval: 200 });
  await session.post("Profiler.start");
  await measure(request);
  const { profile } = await session.post("Profiler.stop");
  session.disconnect();
  return { kind: "profile", lines: topLines(profile) };
}

function send(answer: Answer): void {
  process.send!(answer);
}
