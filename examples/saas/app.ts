// A small SaaS: plans with a monthly quota, credits after an allowance, a usage page, a mail at 80 %, and a report.

import express, { type Request, type RequestHandler } from "express";
import {
  type Clock,
  type Crossing,
  calendarWindow,
  createLimiter,
  fixedWindow,
  isCounted,
  type Limiter,
  type Store,
  TidegateError,
  tokenBucket,
} from "tidegate";
import { rateLimit } from "tidegate/express";
import { unavailablePage, usagePage } from "./pages.ts";

/** A row of your database. */
export interface Customer {
  readonly id: string;
  /** The secret with which the customer logs in. */
  readonly token: string;
  plan: "free" | "pro";
  /** Day of the month on which the subscription began. Default: 1. */
  billingDay?: number;
  /** All credits that the customer has ever received. */
  credits: number;
}

export interface SaasOptions {
  readonly customers: readonly Customer[];
  readonly sendMail: (customer: string, text: string) => void;
  /** Without a store, the counts are in memory. */
  readonly store?: Store | undefined;
  readonly clock?: Clock;
}

const plan = (perSecond: number, perMonth: number, startsOn?: number) => [
  tokenBucket({ name: "rate", capacity: 2 * perSecond, refill: `${perSecond}/s` }),
  calendarWindow({ name: "month", limit: perMonth, per: "month", startsOn, keepPrevious: true }),
];
const FREE = plan(50, 100);
const limitsOf = (customer: Customer) =>
  customer.plan === "pro" ? plan(500, 100_000, customer.billingDay) : FREE;

/** The exports that the pro plan includes. */
const allowance = (startsOn?: number) => [
  calendarWindow({ name: "month", limit: 3, per: "month", startsOn }),
];

/** The window ends in 2069. A purchase raises its limit, and the used credits stay counted. */
const credits = (limit: number) => [fixedWindow({ name: "credits", limit, window: "36500d" })];

/** An event can repeat. In a real shop, `sent` is a table with a unique index. */
function mailOnce(sendMail: SaasOptions["sendMail"]) {
  const sent = new Set<string>();
  return async ({ key, used, limit, threshold, periodStart }: Crossing) => {
    const id = `${key} ${periodStart} ${limit} ${threshold}`;
    if (sent.has(id)) return;
    sent.add(id);
    try {
      await sendMail(key, `You have used ${used} of ${limit} requests.`);
    } catch (error) {
      sent.delete(id);
      throw error;
    }
  };
}

const customerOf = (req: Request) => req.res!.locals.customer as Customer;
const key = (req: Request) => customerOf(req).id;

/** Charges an export to the month's allowance first, and to purchased credits second. */
function payForExport(limiter: Limiter): RequestHandler {
  const byCredits = rateLimit({
    limiter,
    policy: "credits",
    key,
    limits: (req) => credits(customerOf(req).credits),
  });
  return async (req, res, next) => {
    const customer = customerOf(req);
    if (customer.plan === "free") return byCredits(req, res, next);
    const limits = allowance(customer.billingDay);
    const included = await limiter.check({ policy: "exports", key: customer.id, limits });
    if (included.allowed) next();
    else if (included.limitName === "month" && isCounted(included)) byCredits(req, res, next);
    else res.status(503).send("Exports are not available right now.");
  };
}

export function createSaas({ customers, sendMail, store, clock }: SaasOptions) {
  const limiter = createLimiter({
    store,
    clock,
    policies: {
      api: { limits: FREE, thresholds: { month: ["80%", "100%"] }, onStoreFailure: "local" },
      exports: { limits: allowance(), onStoreFailure: "deny" },
      credits: { limits: credits(0), onStoreFailure: "deny" },
    },
    telemetry: { onThreshold: mailOnce(sendMail) },
  });

  const byToken = new Map(customers.map((one) => [one.token, one]));
  const app = express();

  app.get("/login/:token", (req, res) => {
    res.cookie("token", req.params.token, { httpOnly: true, sameSite: "lax" }).redirect("/");
  });
  app.use((req, res, next) => {
    const given = req.get("authorization") ?? req.get("cookie") ?? "";
    res.locals.customer = byToken.get(/(?:^Bearer |\btoken=)([\w-]+)/.exec(given)?.[1] ?? "");
    if (res.locals.customer === undefined) res.status(401).send("Log in first.");
    else next();
  });

  app.use(
    "/api",
    rateLimit({ limiter, policy: "api", key, limits: (req) => limitsOf(customerOf(req)) }),
  );
  app.get("/api/forecast", (_req, res) => void res.json({ tide: "rising" }));

  app.post("/exports", payForExport(limiter), (_req, res) => {
    res.json({ exported: true });
  });
  // In a real shop, the webhook of the billing system does this.
  app.post("/credits", (req, res) => {
    customerOf(req).credits += 10;
    res.redirect(303, "/");
  });

  app.get("/", async (req, res) => {
    const customer = customerOf(req);
    try {
      const [api, bought] = await limiter.usage([
        { policy: "api", key: customer.id, limits: limitsOf(customer) },
        { policy: "credits", key: customer.id, limits: credits(customer.credits) },
      ]);
      res.send(usagePage(customer, api!, bought!.limits[0]!));
    } catch (error) {
      if (!(error instanceof TidegateError && error.transient)) throw error;
      res.status(503).send(unavailablePage());
    }
  });

  /** Returns the requests of last month by customer. Run it on each billing day, and store the result. */
  async function lastMonth(): Promise<Map<string, number>> {
    const usages = await limiter.usage(
      customers.map((customer) => ({
        policy: "api",
        key: customer.id,
        limits: limitsOf(customer),
      })),
    );
    return new Map(usages.map(({ limits }, at) => [customers[at]!.id, limits[1]!.previous!]));
  }

  return { app, lastMonth, close: () => limiter.close() };
}
