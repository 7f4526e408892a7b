// One case or its peer, in a process of its own. The process of a trial verifies one case after another. The argument
// is the checkout, whose packages must be in place before the cases load.

import { flushCompileCache } from "node:module";
import { useCheckout } from "../against/checkout.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import type { Server } from "./server.ts";

const checkout = process.argv[2]!;
useCheckout(checkout);
const { titleOf } = await import("./case.ts");
const { CASES } = await import("./catalog/cases.ts");
const { Load } = await import("./load.ts");

function open({ title, isPeer, server }: Request) {
  const all = CASES.flatMap((measured) => [measured, measured.plain ?? measured]);
  const measured = all.find((candidate) => titleOf(candidate) === title)!;
  return Load.open(measured, { checkout, isPeer: isPeer === true, server: server as Server });
}

let load: Awaited<ReturnType<typeof open>> | undefined;

/** The first request names the case, and warms it up. */
async function measure(request: Request): Promise<Record<string, number>> {
  if (load !== undefined) return load.measure(request.sliceMs as number);
  load = await open(request);
  await load.warmUp(request.warmUpMs as number);
  return {};
}

async function trial(request: Request): Promise<void> {
  await (await open(request)).verify(String(request.title));
  // The timed processes load the same files. Node would only save them at an exit, but this process is killed.
  flushCompileCache();
}

answerMeasurements(measure, trial);
