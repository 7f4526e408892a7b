// An API behind express-rate-limit, with one quota for all callers. It counts its responses in each window.

import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import express from "express";
import { type AugmentedRequest, rateLimit } from "express-rate-limit";

export const FORMATS = ["legacy", "draft-6", "draft-7", "draft-8"] as const;
export type Format = (typeof FORMATS)[number];

/** `quota` calls in each window, and the number of windows that are counted. */
export type Windows = Readonly<Record<"quota" | "windowMs" | "windows", number>>;

export interface Counts {
  /** Served calls of all callers, as a percentage of the quota for the time that has passed. */
  readonly usedPercent: number;
  readonly ours: { served: number; denied: number };
  readonly foreign: { served: number; denied: number };
}

/** `counts` resolves with the first call after that many windows, so a late end of a pause counts as unused quota. */
export async function startApi(format: Format, { quota, windowMs, windows }: Windows) {
  const { promise: counts, resolve } = Promise.withResolvers<Counts>();
  const ours = { served: 0, denied: 0 };
  const foreign = { served: 0, denied: 0 };
  const startsMs: number[] = [];
  // The first window is not counted: the processes connect and compile in it.
  let isFirst = true;
  const respond: express.RequestHandler = (request, response) => {
    const { used } = (request as AugmentedRequest).quota!;
    if (used === 1 && !isFirst) startsMs.push(performance.now());
    isFirst = false;
    if (startsMs.length > windows) {
      const offered = (quota * (startsMs[windows]! - startsMs[0]!)) / windowMs;
      resolve({ usedPercent: (100 * (ours.served + foreign.served)) / offered, ours, foreign });
    } else if (startsMs.length > 0) {
      const caller = request.path === "/foreign" ? foreign : ours;
      caller[used > quota ? "denied" : "served"] += 1;
    }
    // The way back, and the work of a served call.
    const delayMs = 20 + (used > quota ? 0 : 100 * Math.random());
    setTimeout(() => response.status(used > quota ? 429 : 200).json({}), delayMs);
  };
  const limit = rateLimit({
    limit: quota,
    windowMs,
    keyGenerator: () => "account",
    legacyHeaders: format === "legacy",
    standardHeaders: format !== "legacy" && format,
    requestPropertyName: "quota",
    handler: respond,
  });
  const wayThere: express.RequestHandler = (_request, _response, next) => void setTimeout(next, 20);
  const server = express().use(wayThere, limit, respond).listen(0, "127.0.0.1");
  await once(server, "listening");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return {
    url,
    counts,
    /** Calls at random times until the last window ends, and ignores all headers. */
    async callAsForeigner(perSecond: number) {
      const calls: Promise<unknown>[] = [];
      while (startsMs.length <= windows) {
        calls.push(fetch(`${url}/foreign`).then((response) => response.text()));
        await sleep((-1_000 * Math.log(1 - Math.random())) / perSecond);
      }
      await Promise.all(calls);
    },
    stop: () => server.close().closeAllConnections(),
  };
}
