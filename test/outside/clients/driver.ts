// Drives the TypeScript client through the steps of clients/cases.yaml, whose header describes them.
//
// It reads one step per line as JSON, and prints the result as a line. A step has its name in `do`, and its arguments
// in the other fields. A step with `requests` makes its call with that list instead of a single request.

import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { request } from "node:https";
import type { AddressInfo } from "node:net";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import express from "express";
import type { Limiter, Reservation } from "tidegate";
import { rateLimit } from "tidegate/express";
import { createClient } from "tidegate-client";

/** A call of `schedule`, whose work lasts until the step `finish`. */
interface Job {
  /** Empty while it waits, then its turn, and at last its decision or error. */
  result: object;
  finish(): void;
  cancel(): void;
}

const COUNTED_WARNINGS = /^TIDEGATE_(STORE_UNAVAILABLE|EXACT_KEY|PROXY_DENIED)$/;

// The other clients always warn of a denied private address.
process.env.NODE_ENV = "production";

// What a step leaves for later ones.
let client: Limiter;
let reservation: Reservation;
let heldResponse: ServerResponse;
const jobs = new Map<string, Job>();
let isClosed = false;
let warnings = 0;

function countWarning(warning: object): void {
  if (COUNTED_WARNINGS.test(Object(warning).code)) warnings += 1;
}
process.on("warning", countWarning);

/** Returns a `fetch` for TLS with these PEM files: the CA to trust, and the client's certificate and key. */
function fetchWith(files: Record<string, string | undefined>) {
  const pems = Object.entries(files).map(([name, file]) => [name, file && readFileSync(file)]);
  return async (url: string, { method, headers, body }: RequestInit) => {
    const sent = request(url, { method, headers, ...Object.fromEntries(pems) }).end(body);
    const [response] = await once(sent, "response");
    return new Response(await text(response), { status: response.statusCode });
  };
}

const withUnit = (ms: number | undefined) => (ms === undefined ? undefined : `${ms}ms`);

// biome-ignore lint/suspicious/noExplicitAny: the table gives the fields.
const STEPS: Record<string, (fields: any) => Promise<unknown>> = {
  async open({ timeoutMs, ca, cert, key, ...options }) {
    await client?.close();
    warnings = 0;
    const fetch = ca && fetchWith({ ca, cert, key });
    client = createClient({ ...options, timeout: timeoutMs, fetch });
  },

  // Plain calls
  ping: () => client.ping(),
  check: ({ id, ...request }) => client.check(request.requests ?? request, { id }),
  peek: (request) => client.peek(request),
  usage: (request) => client.usage(request.requests ?? request),
  refund: (request) => client.refund(request),
  reset: ({ limit, previous, ...request }) => client.reset(request, { limit, previous }),
  unblock: (request) => client.unblock(request),
  block: ({ durationMs, ...request }) => client.block(request, `${durationMs}ms`),

  // Reservations. The later steps apply to the last one.
  async reserve({ id, ttlMs, ...request }) {
    reservation = await client.reserve(request.requests ?? request, { id, ttl: withUnit(ttlMs) });
    return reservation;
  },
  // JSON has no undefined, so a list has null for a request without a cost.
  settle: ({ used }) =>
    client.settle(
      reservation,
      Array.isArray(used) ? used.map((units) => units ?? undefined) : used,
    ),
  extend: async () => ({ extended: await client.extend(reservation) }),

  // Jobs. `schedule` returns at once, and the later steps find the job by its name.
  async schedule({ job, maxWaitMs, ttlMs, ...request }) {
    const { promise, resolve } = Promise.withResolvers<void>();
    const controller = new AbortController();
    const state: Job = {
      result: {},
      finish: resolve,
      cancel: () => controller.abort(new Error("cancelled")),
    };
    const options = {
      // A wait of 0 stays a plain number.
      maxWait: maxWaitMs && withUnit(maxWaitMs),
      ttl: withUnit(ttlMs),
      signal: controller.signal,
    };
    jobs.set(job, state);

    const work = (turn: Reservation) => {
      state.result = turn;
      return promise;
    };
    client.schedule(request.requests ?? request, work, options).then(
      (decision) => (state.result = decision),
      (error) => (state.result = { error: error.message }),
    );
  },
  job: async ({ job }) => jobs.get(job)!.result,
  finish: async ({ job }) => jobs.get(job)!.finish(),
  cancel: async ({ job }) => jobs.get(job)!.cancel(),

  // `close` returns at once too, so that a case can see what it waits for.
  async close({ timeoutMs }) {
    isClosed = false;
    client.close({ timeout: withUnit(timeoutMs) }).then(() => (isClosed = true));
  },
  closed: async () => ({ closed: isClosed }),

  /** Sends `count` checks or reservations at once. `others` of them, evenly spread, have keys of their own. */
  async burst({ count, others = 0, reserves = false, ...request }) {
    const keyOf = (at: number) =>
      others > 0 && (at + 1) % (count / others) === 0 ? request.key + at : request.key;
    const decide = async (key: string) => {
      if (!reserves) return client.check({ ...request, key });

      const granted = await client.reserve({ ...request, key });
      await client.settle(granted);
      return granted;
    };
    const decisions = await Promise.all(
      Array.from({ length: count }, (_, at) => decide(keyOf(at))),
    );
    return { allowed: decisions.filter(({ allowed }) => allowed).length };
  },
  warnings: async () => ({ count: warnings }),

  /** Serves a limited application: / answers with the counted key, /fail throws, and /hold streams until `release`. */
  async serve({ trustProxy = false, inner, plan, billingDay, ...options }) {
    // Express rejects a range of all addresses, and has `true` for it.
    const setting = String(trustProxy) === "0.0.0.0/0" || trustProxy;
    const app = express().set("env", "test").set("trust proxy", setting);
    app.use(
      rateLimit({
        limiter: client,
        plan: plan && (() => plan),
        billingDay: billingDay && (() => billingDay),
        // A process warning would be sent only in the first case that causes it.
        onWarning: (warning: object) => countWarning(warning),
        ...options,
      }),
    );
    if (inner) app.use(rateLimit({ limiter: client, policy: inner }));

    app.get("/", (req, res) => {
      res.send(req.rateLimit?.key);
    });
    app.get("/fail", () => Promise.reject(new Error("failed")));
    app.get("/hold", (_req, res) => {
      heldResponse = res;
      res.write("begun");
    });

    const server = app.listen(0, "127.0.0.1");
    await once(server, "listening");
    return { port: (server.address() as AddressInfo).port };
  },
  async release() {
    heldResponse.end();
  },
};

for await (const line of createInterface(process.stdin)) {
  const { do: step, ...fields } = JSON.parse(line);
  const result = await STEPS[step]!(fields).catch((error) => ({ error: error.message }));
  console.log(JSON.stringify(result ?? {}));
}
process.exit();
