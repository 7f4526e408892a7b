// Serves the applications of the cases that are measured over sockets, each on its own port. The argument is the
// checkout.

import { flushCompileCache } from "node:module";
import { useCheckout } from "../against/checkout.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import type { Setting } from "./case.ts";

useCheckout(process.argv[2]!);
const { titleOf } = await import("./case.ts");
const { MIDDLEWARE_CASES } = await import("./catalog/middlewares.ts");
const { listen } = await import("./interfaces/hosts.ts");

async function start({ title, isPeer, setting, port }: Request): Promise<Record<string, number>> {
  const measured = MIDDLEWARE_CASES.find((candidate) => titleOf(candidate) === title)!;
  await listen(await measured.createApplication(setting as Setting, isPeer === true), Number(port));
  return { pid: process.pid };
}

// The caller runs the trial, so this process only has to serve it.
answerMeasurements(start, async (request) => {
  await start(request);
  flushCompileCache();
});
