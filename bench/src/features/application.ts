// The application of a case that is measured over sockets, in a process of its own. Its argument is the setting.

import { flushCompileCache } from "node:module";
import { useCheckout } from "../against/checkout.ts";
import { answerMeasurements, type Request } from "../process/answer.ts";
import type { Setting } from "./case.ts";

const setting = JSON.parse(process.argv[2]!) as Setting;
useCheckout(setting.checkout);
const { titleOf } = await import("./case.ts");
const { MIDDLEWARE_CASES } = await import("./catalog/middlewares.ts");
const { listen } = await import("./interfaces/hosts.ts");

async function start({ title, isPeer, port }: Request): Promise<Record<string, number>> {
  const measured = MIDDLEWARE_CASES.find((candidate) => titleOf(candidate) === title)!;
  await listen(await measured.createApplication(setting, isPeer === true), Number(port));
  flushCompileCache();
  return { pid: process.pid };
}

// The caller runs the trial, so this process only has to start in one.
answerMeasurements(start, async (request) => void (await start(request)));
