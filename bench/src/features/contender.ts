// Some cases or their peers, in a process of their own. The argument is the checkout, whose packages must be in place
// before the cases load.

import { flushCompileCache } from "node:module";
import { useCheckout } from "../against/checkout.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import type { Server } from "./server.ts";

const checkout = process.argv[2]!;
useCheckout(checkout);
const { titleOf, withPlainChecks } = await import("./case.ts");
const { CASES } = await import("./catalog/cases.ts");
const { Load } = await import("./load.ts");

const loads = new Map<unknown, ReturnType<typeof Load.open>>();

function loadOf({ title, isPeer, server }: Request) {
  if (!loads.has(title)) {
    const measured = withPlainChecks(CASES).find((candidate) => titleOf(candidate) === title)!;
    const options = { checkout, isPeer: isPeer === true, server: server as Server };
    loads.set(title, Load.open(measured, options));
  }
  return loads.get(title)!;
}

async function measure(request: Request): Promise<Record<string, number>> {
  const load = await loadOf(request);
  if (request.warmUpMs === undefined) return load.measure(Number(request.sliceMs));
  await load.warmUp(Number(request.warmUpMs));
  return {};
}

async function trial(request: Request): Promise<void> {
  await (await loadOf(request)).verify(String(request.title));
  // Later processes load the same files. Node would only save them at an exit, but this process is killed.
  flushCompileCache();
}

answerMeasurements(measure, trial);
